#pragma once

#include <memory>

#include "lib/collectives/all_reduce.hpp"
#include "lib/plan/sums/summation.hpp"

namespace gossamer {

/// The sum of uncompressed values, in the tensor's own type.
class ExactSum final : public Summation {
 public:
  /// `dimensions` must outlive this object: the communicator's, or others whose peers may change between calls.
  ExactSum(const Team& team, const std::vector<RankDimension>& dimensions, const Shape& shape);

  Task run(Call& call, std::byte* data, double mean, SumContext context) override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override { return all_reduce_.held_bytes(); }

 private:
  DType dtype_;
  bool nonfinite_is_error_;
  std::unique_ptr<TensorCodec> identity_;
  AllReduce all_reduce_;
};

}  // namespace gossamer
