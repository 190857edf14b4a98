#pragma once

#include <optional>

#include "lib/plan/sums/host_products.hpp"
#include "lib/plan/sums/lossy_sum.hpp"
#include "lib/plan/sums/vector_exchange.hpp"

namespace gossamer {

/// The sum of a LinearCodec.
class LinearSum final : public LossySum, private TensorProducts {
 public:
  LinearSum(const SumRanks& ranks, const Shape& shape, TensorState& state);

  [[nodiscard]] std::size_t memory_bytes() const noexcept override {
    return LossySum::memory_bytes() + vectors_.memory_bytes() + (products_ ? products_->memory_bytes() : 0);
  }

 private:
  Task sum_floats(Call& call, std::span<float> tensor, float mean, SumContext context) override;
  Task multiply(CoroutineHome& home, std::span<const float> factor, bool transposed) override;
  void read(std::size_t offset, std::span<float> out) const noexcept override { products_->read(offset, out); }
  void take_result(std::span<float> tensor, float mean);

  LinearCodec& codec_;
  VectorExchange vectors_;
  std::optional<HostProducts> products_;  // if the codec needs nothing else of the tensor
};

}  // namespace gossamer
