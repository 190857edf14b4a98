#include "lib/plan/magnitude.hpp"

#include <bit>
#include <cfloat>
#include <cmath>
#include <cstring>

#include "compress/kernels/half.hpp"
#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

constexpr int kDroppedBits = 31 - kMagnitudeBits;
constexpr std::uint32_t kBitsOfInfinity = 0x7F800000;

template <typename Stored, typename Visit>
void visit_stored(Bytes values, Sample sample, const Visit& visit) noexcept {
  const auto [first, stride, end] = sample.among(values.size() / sizeof(Stored));
  for (std::size_t i = first; i < end; i += stride) {
    Stored value;
    std::memcpy(&value, values.data() + i * sizeof value, sizeof value);
    visit(value);
  }
}

/// A finite double stays finite.
float absolute_float(double value) noexcept {
  return static_cast<float>(std::isfinite(value) ? std::min<double>(std::abs(value), FLT_MAX) : std::abs(value));
}

Magnitude magnitude_of_norm(float norm) noexcept {
  const auto bits = std::bit_cast<std::uint32_t>(norm);
  return bits < kBitsOfInfinity ? static_cast<Magnitude>(bits >> kDroppedBits) : Magnitude{0};
}

/// Calls visit(float).
template <typename Visit>
void visit_sample(DType type, Bytes values, Sample sample, const Visit& visit) noexcept {
  switch (type) {
    case DType::float32:
      return visit_stored<float>(values, sample, visit);
    case DType::float64:
      return visit_stored<double>(values, sample, [&](double value) { visit(absolute_float(value)); });
    case DType::float16:
      return visit_stored<std::uint16_t>(values, sample, [&](auto bits) { visit(float16_to_float(bits)); });
    case DType::bfloat16:
      return visit_stored<std::uint16_t>(values, sample, [&](auto bits) { visit(bfloat16_to_float(bits)); });
  }
}

Magnitude magnitude_by_heads(DType type, Bytes values, Sample sample) noexcept {
  const auto [first, stride, end] = sample.heads_in(type, values.size());
  std::int16_t largest = 0;
  const auto take = [&](std::size_t i) {
    std::int16_t head = 0;
    std::memcpy(&head, values.data() + i * sizeof head, sizeof head);
    largest = std::max(largest, static_cast<std::int16_t>(head & INT16_MAX));
  };
  if (stride == 1) {
    for (std::size_t i = 0; i < end; ++i) take(i);  // Compilers vectorise this loop.
  } else {
    for (std::size_t i = first; i < end; i += stride) take(i);
  }
  return magnitude_of_head(type, static_cast<std::uint16_t>(largest));
}

}  // namespace

double norm_of(Magnitude magnitude) noexcept {
  return static_cast<double>(std::bit_cast<float>(static_cast<std::uint32_t>(magnitude) << kDroppedBits));
}

Sample::Indices Sample::among(std::size_t elements) const noexcept {
  if (elements <= count) return {0, 1, elements};
  // An odd stride meets all columns of a matrix whose width is a power of two.
  const std::size_t stride = (elements / count) | 1;
  return {turn % stride, stride, elements};
}

Sample::Indices Sample::heads_in(DType type, std::size_t bytes) const noexcept {
  static_assert(std::endian::native == std::endian::little);
  const std::size_t words = size_of(type) / sizeof(std::uint16_t);
  const auto [first, stride, end] = among(bytes >> std::countr_zero(size_of(type)));
  return {(first + 1) * words - 1, stride * words, end * words};
}

Magnitude magnitude_of(DType type, Bytes values, Sample sample) noexcept {
  if (type != DType::float32) return magnitude_by_heads(type, values, sample);
  if (sample.count == SIZE_MAX) {
    return magnitude_of_norm(
        kernels::max_abs({reinterpret_cast<const float*>(values.data()), values.size() / sizeof(float)}));
  }
  std::int32_t largest = 0;
  visit_stored<std::int32_t>(values, sample, [&](std::int32_t bits) { largest = std::max(largest, bits & INT32_MAX); });
  return magnitude_of_norm(std::bit_cast<float>(largest));
}

Magnitude magnitude_of_head(DType type, std::uint16_t head) noexcept {
  if (type == DType::float64)
    return magnitude_of_norm(absolute_float(std::bit_cast<double>(std::uint64_t{head} << 48)));
  return magnitude_of_norm(type == DType::float16 ? float16_to_float(head) : bfloat16_to_float(head));
}

double mean_square_of(DType type, Bytes values) noexcept {
  const Sample sample{.count = std::clamp<std::size_t>(values.size() / size_of(type) / 256, 128, 4096)};
  double sum = 0;
  double count = 0;
  visit_sample(type, values, sample, [&](float value) {
    sum += static_cast<double>(value) * static_cast<double>(value);
    ++count;
  });
  return sum / std::max(count, 1.0);
}

}  // namespace gossamer
