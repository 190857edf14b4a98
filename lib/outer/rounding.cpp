#include "lib/outer/rounding.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>

#include "compress/kernels/half.hpp"
#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

bool is_rounded(DType half, float value, std::uint16_t bits) noexcept {
  const bool is_float16 = half == DType::float16;
  if (std::isnan(value)) return std::isnan(is_float16 ? float16_to_float(bits) : bfloat16_to_float(bits));
  return bits == (is_float16 ? float_to_float16(value) : float_to_bfloat16(value));
}

}  // namespace

bool are_rounded(DType half, std::span<const float> floats, Bytes halves) noexcept {
  const float largest = half == DType::float16 ? kFloat16Max : kBFloat16Max;
  std::array<std::uint16_t, 2048> rounded;
  for (std::size_t first = 0; first < floats.size(); first += rounded.size()) {
    const std::size_t count = std::min(rounded.size(), floats.size() - first);
    const std::span<const float> values = floats.subspan(first, count);
    const Bytes given = halves.subspan(2 * first, 2 * count);
    kernels::narrow(half, values, std::as_writable_bytes(std::span(rounded).first(count)));
    // The kernel saturates where a rounding overflows, and a framework's NaN may have other bits.
    if (std::memcmp(rounded.data(), given.data(), given.size()) == 0 && kernels::max_abs(values) <= largest) continue;
    for (std::size_t i = 0; i < count; ++i) {
      std::uint16_t bits = 0;
      std::memcpy(&bits, &given[2 * i], sizeof bits);
      if (!is_rounded(half, values[i], bits)) return false;
    }
  }
  return true;
}

}  // namespace gossamer
