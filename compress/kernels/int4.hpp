#pragma once

#include <cstddef>

/// Codes of four bits, −7 … 7 in two's complement. Each 64 values have 32 bytes: byte j holds value j in its low half
/// and value j + 32 in its high half, so that neither vector lanes nor a GPU's threads exchange anything.
namespace gossamer {

inline constexpr float kInt4Levels = 7;
inline constexpr std::size_t kInt4Group = 64;  ///< values
inline constexpr std::size_t kInt4Half = kInt4Group / 2;

/// Of the codes of `count` values: a short last group ends with its last byte that holds any.
constexpr std::size_t int4_bytes(std::size_t count) noexcept {
  return count / kInt4Group * kInt4Half + (count % kInt4Group < kInt4Half ? count % kInt4Group : kInt4Half);
}
/// The byte that holds value `i`, and the first bit there.
constexpr std::size_t int4_byte(std::size_t i) noexcept {
  return i / kInt4Group * kInt4Half + i % kInt4Half;
}
constexpr unsigned int4_shift(std::size_t i) noexcept {
  return i % kInt4Group < kInt4Half ? 0 : 4;
}
constexpr int int4_code(const std::byte* codes, std::size_t i) noexcept {
  return ((static_cast<int>(codes[int4_byte(i)]) >> int4_shift(i) & 15) ^ 8) - 8;
}

}  // namespace gossamer
