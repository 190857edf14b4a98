#pragma once

#include <cstdint>
#include <span>

#include "base/bytes.hpp"

/// 8-bit floats of the OCP 8-bit floating point specification (2023): a sign, exponent bits, mantissa bits.
namespace gossamer::fp8 {

struct Format {
  int mantissa_bits = 3;
  int bias = 7;
  std::uint8_t largest = 0x7e;  ///< code of the largest finite value; above are infinity and NaN, never written
  float max = 448.0F;           ///< value of that code
};
constexpr Format kE4M3 = {3, 7, 0x7e, 448.0F};
constexpr Format kE5M2 = {2, 15, 0x7b, 57344.0F};

constexpr int kLeastExponent = -149;
constexpr int kLargestExponent = 127;

/// Values are stored as multiples of 2^exponent.
struct Scaling {
  Format format;
  int exponent = 0;  ///< kLeastExponent … kLargestExponent

  /// The largest magnitude, in multiples of 2^exponent, that decodes to a finite float.
  [[nodiscard]] float limit() const noexcept;
};

/// The code of each value · 2^−exponent, to nearest even; larger magnitudes than limit() become limit().
void encode(std::span<const float> values, const Scaling& scaling, MutableBytes codes) noexcept;
/// out += scale · value. False when a code is above the largest, either sign; out is unspecified then.
bool add(Bytes codes, const Scaling& scaling, float scale, std::span<float> out) noexcept;

}  // namespace gossamer::fp8
