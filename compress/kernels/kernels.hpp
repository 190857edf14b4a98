#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "base/philox.hpp"
#include "compress/kernels/rounding.hpp"

/// The hot loops, compiled for every instruction set and chosen at run time. No kernel allocates or throws; spans may
/// have any alignment; two spans of one call overlap only where said.
namespace gossamer::kernels {

/// What one thread works on at a time, where several share a kernel's work.
constexpr std::size_t kPieceFloats = std::size_t{1} << 16;

/// out += in. Same sizes.
void add(std::span<float> out, std::span<const float> in) noexcept;
/// out = scale · (out + in). Same sizes.
void add_and_scale(std::span<float> out, std::span<const float> in, float scale) noexcept;
/// out = scale · in, then in = 0. Same sizes.
void move_scaled(std::span<float> in, float scale, std::span<float> out) noexcept;
/// out = (out + in) · scale · (1 / scale), each step rounded as if the scaled sum had been stored; then in = 0. Same
/// sizes.
void move_added(std::span<float> in, float scale, std::span<float> out) noexcept;
/// Sum of x², in double.
double sum_of_squares(std::span<const float> values) noexcept;

/// Elements of any type as bytes: `out` and `in` have the same size, a multiple of size_of(type). float16 and bfloat16
/// compute in float and round to nearest even; a float16 sum beyond 65504 becomes infinite.
/// out += scale · in.
void add_scaled(DType type, MutableBytes out, Bytes in, double scale) noexcept;
/// values *= scale. Returns whether every result is finite.
bool rescale(DType type, MutableBytes values, double scale) noexcept;
/// Arrays to be added, from byte `first` on.
struct Summands {
  // NOLINTNEXTLINE(google-explicit-constructor): mostly all of the arrays are added
  Summands(const std::vector<const std::byte*>& all, std::size_t first_byte = 0) noexcept
      : arrays(all), first(first_byte) {}
  std::span<const std::byte* const> arrays;
  std::size_t first;
};
/// out = also = Σ scale · in, added in the order of the arrays, with the same bits on all processors. Returns whether
/// every sum is finite. `out` may be part of one of the arrays; `also` may be null.
bool sum(DType type, Summands in, double scale, MutableBytes out, std::byte* also) noexcept;
/// As memcpy(), which the C library may do by `rep movsb`: that takes three times as long where source and destination
/// lie alike in their pages, as they often do.
void copy(Bytes in, std::byte* out) noexcept;
/// The same where another core has written `in`, and this core will write there next; see prefetch_for_writing().
void copy_and_claim(Bytes in, std::byte* out) noexcept;
/// Whether no value is NaN or infinite.
bool all_finite(DType type, Bytes values) noexcept;
inline bool all_finite(std::span<const float> values) noexcept {
  return all_finite(DType::float32, std::as_bytes(values));
}

/// Largest |x|, 0 for no values; infinite or NaN when some value is.
float max_abs(std::span<const float> values) noexcept;

/// Sums about `shift` (so that a large mean costs no precision), in double, and the largest |x|, in one pass.
struct Moments {
  double sum = 0.0;             ///< Σ (x − shift)
  double sum_of_squares = 0.0;  ///< Σ (x − shift)²
  float max_abs = 0.0F;
};
Moments moments(std::span<const float> values, float shift) noexcept;

/// float → float16 or bfloat16, to nearest even. Finite values beyond the type's range become its largest value, never
/// infinity; NaN and infinities stay. `out` has 2 · in.size() bytes.
void narrow(DType half, std::span<const float> in, MutableBytes out) noexcept;
/// out += scale · in, where `in` holds out.size() values of type `half`.
void add_widened(DType half, Bytes in, float scale, std::span<float> out) noexcept;
/// out = 0 + in, so that −0 becomes +0 as it does in a sum.
void widen(DType half, Bytes in, std::span<float> out) noexcept;

/// Where blocks of linear int8 codes live: one float scale per `block` values, one byte per value.
struct Int8Blocks {
  std::size_t block = 256;
  MutableBytes scales;  ///< 4 · ceil(count / block) bytes
  MutableBytes codes;   ///< count bytes
};
/// Codes round(x / scale) with scale = max|x| / 127 per block, so |x − code · scale| ≤ scale / 2 up to float rounding,
/// at any magnitude, denormals included. A block with a value that is not finite gets scale NaN and codes 0.
void quantise_int8(std::span<const float> in, const Int8Blocks& out) noexcept;
/// The same, but x / scale is rounded up or down at random, unbiased to 2^-24 of a step.
void quantise_int8_stochastic(const RoundingSource& source, const Int8Blocks& out) noexcept;
/// out += scale · code · block scale.
void add_int8(Bytes scales, Bytes codes, std::size_t block, float scale, std::span<float> out) noexcept;

/// out[i] is the random word of element e = first + i: stream.words(e / 4)[e % 4].
void random_words(const RandomStream& stream, std::uint64_t first, std::span<std::uint32_t> out) noexcept;

}  // namespace gossamer::kernels
