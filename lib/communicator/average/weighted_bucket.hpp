#pragma once

#include <span>

#include "lib/communicator/average/listed_tensor.hpp"

namespace gossamer {

/// The small tensors of an Average as one vector, in the order of the list. The vector is of float64 if a small tensor
/// is, and otherwise of float32.
class WeightedBucket {
 public:
  /// Makes room for the small tensors of the list. The other functions take the same list.
  void lay_out(std::span<const ListedTensor> list);
  /// The vector becomes the tensors' values times `weight`. With weight 0 the tensors are not read. If the weight
  /// could make the sum over so many ranks overflow, the vector becomes 0 instead, and the function returns false.
  [[nodiscard]] bool pack(std::span<const ListedTensor> list, double weight, int ranks);
  /// Divides the vector by the sum of the weights. Returns whether the vector then has the means: products with a
  /// weight that is very large or very small may have left the range of their type.
  [[nodiscard]] bool divide(double total) noexcept;
  /// Whether each tensor's own type has the range for its part of the vector.
  [[nodiscard]] bool fits(std::span<const ListedTensor> list) const;
  void unpack(std::span<const ListedTensor> list) const;

  [[nodiscard]] DType dtype() const noexcept { return dtype_; }
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  [[nodiscard]] MutableBytes values() const noexcept { return memory_.bytes().first(count_ * size_of(dtype_)); }

 private:
  DType dtype_ = DType::float32;
  std::size_t count_ = 0;
  Buffer memory_{0};
};

}  // namespace gossamer
