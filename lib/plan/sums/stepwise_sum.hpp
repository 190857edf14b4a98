#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "compress/sparsification/topk_selector.hpp"
#include "lib/collectives/all_reduce.hpp"
#include "lib/plan/sums/lossy_sum.hpp"
#include "lib/plan/sums/maxima_exchange.hpp"

namespace gossamer {

/// The sum of a lossy Codec: payloads are reduced hop by hop between neighbours.
///
/// Under reduce=auto there is an all-reduce for each plan. A call takes the plan with the least predicted traffic. All
/// ranks predict from the same densities, which earlier calls have measured, and so take the same plan. The all-reduces
/// use one block of memory in turn and keep nothing in it between calls: any plan may follow any other.
class StepwiseSum final : public LossySum {
 public:
  StepwiseSum(const SumRanks& ranks, const Shape& shape, TensorState& state);

  /// Whether fused kernels do the codec's work. They also convert a tensor of another type than float32.
  [[nodiscard]] static bool is_fused(const TensorState& state) noexcept;

  Task run(Call& call, std::byte* data, double mean, SumContext context) override;
  [[nodiscard]] bool chooses() const noexcept override { return state_.plans.size() > 1; }
  void choose(const Measured& all) override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;
  [[nodiscard]] std::string describe() const override;

 private:
  bool look(std::span<const float> tensor) override;
  Task sum_floats(Call& call, std::span<float> tensor, float mean, SumContext context) override;
  [[nodiscard]] Operands operands_for(std::byte* data, float mean, SumContext& context);
  Task sum_other_type(Call& call, std::byte* data, float mean, SumContext context);
  [[nodiscard]] Codec& codec() const noexcept { return *state_.plans[taken_].codec->stepwise(); }
  void note_density(const Entries& entries) noexcept;

  std::vector<Dimension> dimensions_;
  TopKSelector selector_;
  SparseVector largest_;        // what this rank sends of the sum of tensor and residual
  bool largest_known_ = false;  // whether look() has found it for the call under way
  std::optional<Slots> slots_;
  std::vector<std::unique_ptr<AllReduce>> all_reduces_;  // one for each plan
  std::unique_ptr<MaximaExchange> maxima_;               // null unless the codec has maxima
  std::size_t taken_ = 0;                                // number of the plan that calls take now
  std::optional<Density> density_;                       // the densities behind the last choice
  std::uint64_t calls_ = 0;
  std::uint64_t since_ = 1;  // the first call that took this plan
};

}  // namespace gossamer
