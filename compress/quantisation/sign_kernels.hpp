#pragma once

#include <cstddef>
#include <span>

#include "base/bytes.hpp"

/// Kernels that code a value's sign as one bit, compiled for every instruction set and chosen at run time. Zero, of
/// either sign, counts as positive.
namespace gossamer::signs {

/// The sums of the values below zero and of the others, and how many are below zero.
struct SignSums {
  double negative = 0.0;
  double positive = 0.0;
  std::size_t negatives = 0;
};

constexpr std::size_t bytes_of(std::size_t count) noexcept {
  return count / 8 + (count % 8 != 0 ? 1 : 0);
}

/// Bit i of `bits` (low bits first, bytes_of(values.size()) bytes, the last filled up with zeros) is value i < 0.
SignSums pack(std::span<const float> values, MutableBytes bits) noexcept;

/// The values that bits decode to.
struct Levels {
  float negative = 0.0F;  ///< of a bit that is set
  float positive = 0.0F;  ///< of a bit that is not set
};
/// out += scale · level.
void add(Bytes bits, Levels levels, float scale, std::span<float> out) noexcept;

}  // namespace gossamer::signs
