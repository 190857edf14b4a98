#pragma once

#include <span>
#include <vector>

#include "compress/staging.hpp"
#include "lib/plan/sums/summation.hpp"

namespace gossamer {

/// Common part of the sums of lossy codecs. These work on float32: a tensor of another type is copied to float32 and
/// back, unless the subclass converts it on the way.
class LossySum : public Summation {
 public:
  /// `needs_copy` is false if the subclass needs no floats for a tensor of another type.
  LossySum(const Shape& shape, TensorState& state, bool needs_copy = true);

  [[nodiscard]] bool can_take(const std::byte* data) final;
  void take_finite(const std::byte* data) final;
  Task run(Call& call, std::byte* data, double mean, SumContext context) override;
  [[nodiscard]] bool exact() const noexcept final { return false; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override { return staged_.size() * sizeof(float); }

 protected:
  /// A first look at a float32 tensor, for those who need one. Returns whether all values are known to be finite.
  virtual bool look(std::span<const float> /*tensor*/) { return false; }
  virtual Task sum_floats(Call& call, std::span<float> tensor, float mean, SumContext context) = 0;

  Shape shape_;  ///< the tensor's dims, with float32 as type
  TensorState& state_;
  DType dtype_;                ///< the tensor's own
  std::vector<float> staged_;  ///< the float32 copy; empty if none is needed
};

}  // namespace gossamer
