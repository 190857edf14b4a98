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
  const std::size_t count = values.size() / sizeof(Stored);
  // An odd stride meets all columns of a matrix whose width is a power of two.
  const std::size_t stride = count > sample.count ? (count / sample.count) | 1 : 1;
  for (std::size_t i = sample.turn % stride; i < count; i += stride) {
    Stored value;
    std::memcpy(&value, values.data() + i * sizeof value, sizeof value);
    visit(value);
  }
}

/// Calls visit(float). A finite double stays finite.
template <typename Visit>
void visit_sample(DType type, Bytes values, Sample sample, const Visit& visit) noexcept {
  switch (type) {
    case DType::float32:
      return visit_stored<float>(values, sample, visit);
    case DType::float64:
      return visit_stored<double>(values, sample, [&](double value) {
        visit(static_cast<float>(std::isfinite(value) ? std::min<double>(std::abs(value), FLT_MAX) : value));
      });
    case DType::float16:
      return visit_stored<std::uint16_t>(values, sample, [&](auto bits) { visit(float16_to_float(bits)); });
    case DType::bfloat16:
      return visit_stored<std::uint16_t>(values, sample, [&](auto bits) { visit(bfloat16_to_float(bits)); });
  }
}

}  // namespace

double norm_of(Magnitude magnitude) noexcept {
  return static_cast<double>(std::bit_cast<float>(static_cast<std::uint32_t>(magnitude) << kDroppedBits));
}

Magnitude magnitude_of(DType type, Bytes values, Sample sample) noexcept {
  std::uint32_t largest = 0;
  const auto take = [&](float value) { largest = std::max(largest, std::bit_cast<std::uint32_t>(std::abs(value))); };
  if (type == DType::float32 && sample.count == SIZE_MAX) {
    take(kernels::max_abs({reinterpret_cast<const float*>(values.data()), values.size() / sizeof(float)}));
  } else {
    visit_sample(type, values, sample, take);
  }
  return largest < kBitsOfInfinity ? static_cast<Magnitude>(largest >> kDroppedBits) : Magnitude{0};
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
