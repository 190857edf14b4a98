#include "lib/communicator/average/weighted_bucket.hpp"

#include <algorithm>
#include <bit>
#include <cfloat>
#include <cmath>

#include "lib/plan/convert.hpp"

namespace gossamer {
namespace {

// If the sum of the weights is outside of these bounds, products with the weights lose digits or come close to that.
constexpr double kLeastTotalWeight = 0x1p-20;
constexpr double kMostTotalWeight = 0x1p100;

/// Calls visit(tensor, part) for each small tensor, with its part of the vector.
template <typename Visit>
void for_small_tensors(std::span<const ListedTensor> list, DType dtype, MutableBytes vector, const Visit& visit) {
  for (const ListedTensor& each : list) {
    if (!each.is_small() || each.count() == 0) continue;
    const std::size_t bytes = each.count() * size_of(dtype);
    visit(each, vector.first(bytes));
    vector = vector.subspan(bytes);
  }
}

/// Whether no value is beyond the range of a narrower type.
template <typename Wide>
bool are_in_range(Bytes values, DType narrow) noexcept {
  const Wide largest = narrow == DType::float16 ? 65504 : narrow == DType::bfloat16 ? 0x1.fep127F : 0x1.fffffep127F;
  const std::span wide(reinterpret_cast<const Wide*>(values.data()), values.size() / sizeof(Wide));
  return std::ranges::none_of(wide, [=](Wide value) { return std::abs(value) > largest; });
}

/// NaN counts as larger than Inf. Floats without their signs have the order of their bits.
double largest_of(DType dtype, Bytes values) noexcept {
  if (dtype == DType::float32) {
    return static_cast<double>(
        kernels::max_abs({reinterpret_cast<const float*>(values.data()), values.size() / sizeof(float)}));
  }
  std::int64_t largest = 0;
  for (const double value : std::span(reinterpret_cast<const double*>(values.data()), values.size() / sizeof(double))) {
    largest = std::max(largest, std::bit_cast<std::int64_t>(value) & INT64_MAX);
  }
  return std::bit_cast<double>(largest);
}

/// Whether so many ranks can add such values times a weight above 1. An overflow would stop a program that traps
/// floating-point exceptions, so the answer must come before the products.
bool can_weigh(DType dtype, Bytes values, double weight, int ranks) noexcept {
  const double most = dtype == DType::float64 ? DBL_MAX : static_cast<double>(FLT_MAX);
  return weight <= kMostTotalWeight && std::islessequal(largest_of(dtype, values), most / (2.0 * ranks) / weight);
}

}  // namespace

void WeightedBucket::lay_out(std::span<const ListedTensor> list) {
  dtype_ = DType::float32;
  count_ = 0;
  for (const ListedTensor& each : list) {
    if (!each.is_small()) continue;
    if (each.dtype() == DType::float64) dtype_ = DType::float64;
    count_ += each.count();
  }
  if (count_ * size_of(dtype_) > memory_.bytes().size()) memory_.resize(count_ * size_of(dtype_));
}

bool WeightedBucket::pack(std::span<const ListedTensor> list, double weight, int ranks) {
  if (weight > 0) {
    for_small_tensors(list, dtype_, values(), [&](const ListedTensor& each, MutableBytes part) {
      convert_values(each.dtype(), each.values(), dtype_, part);
    });
  }
  const bool is_safe = weight <= 1 || can_weigh(dtype_, values(), weight, ranks);
  if (weight == 0 || !is_safe) {
    std::ranges::fill(values(), std::byte{0});
  } else if (weight != 1) {
    kernels::rescale(dtype_, values(), weight);
  }
  return is_safe;
}

bool WeightedBucket::divide(double total) noexcept {
  return total >= kLeastTotalWeight && total <= kMostTotalWeight && kernels::rescale(dtype_, values(), 1 / total);
}

bool WeightedBucket::fits(std::span<const ListedTensor> list) const {
  bool all_fit = true;
  for_small_tensors(list, dtype_, values(), [&](const ListedTensor& each, Bytes part) {
    if (each.dtype() == dtype_) return;
    all_fit &=
        dtype_ == DType::float64 ? are_in_range<double>(part, each.dtype()) : are_in_range<float>(part, each.dtype());
  });
  return all_fit;
}

void WeightedBucket::unpack(std::span<const ListedTensor> list) const {
  for_small_tensors(list, dtype_, values(), [&](const ListedTensor& each, MutableBytes part) {
    convert_values(dtype_, part, each.dtype(), each.values());
  });
}

}  // namespace gossamer
