#include "lib/communicator/average/weighted_bucket.hpp"

#include <algorithm>
#include <cmath>

#include "lib/tensor/convert.hpp"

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

void WeightedBucket::pack(std::span<const ListedTensor> list, double weight) {
  if (weight == 0) {
    std::ranges::fill(values(), std::byte{0});
    return;
  }
  std::vector<const std::byte*> summand(1);
  for_small_tensors(list, dtype_, values(), [&](const ListedTensor& each, MutableBytes part) {
    if (each.dtype() == dtype_) {
      summand.front() = each.values().data();
      kernels::sum(dtype_, summand, weight, part, nullptr);
      return;
    }
    convert_values(each.dtype(), each.values(), dtype_, part);
    if (weight != 1) kernels::rescale(dtype_, part, weight);
  });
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
