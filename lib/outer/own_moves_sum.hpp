#pragma once

#include "lib/outer/common_model.hpp"
#include "lib/plan/plan.hpp"
#include "lib/plan/sums/exact_sum.hpp"

namespace gossamer {

/// The small all-reduce that follows each mean of outer=adaptive. It gives all ranks the OwnMoves of a fragment, or of
/// a model without fragments.
class OwnMovesSum {
 public:
  /// `plan` makes the means of the model's `elements`. The plan and `common` must outlive this object.
  OwnMovesSum(Plan& plan, const CommonModel& common, ElementRange elements);

  /// Runs `mean`, which has not begun and replaces this rank's `moves`. The sum then follows as a part of the plan's
  /// call. This rank has taken `steps` steps since the last exchange.
  Task run_after(Task mean, CommonModel::Part moves, double steps);
  /// Valid after run_after() has ended.
  [[nodiscard]] const OwnMoves& result() const noexcept { return result_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return sum_.memory_bytes(); }
  [[nodiscard]] CoroutineHome& home() noexcept { return plan_.home(); }

 private:
  Plan& plan_;
  const CommonModel& common_;
  OwnMoves result_;
  std::vector<double> numbers_;  // These are the squares, and under period= then the steps.
  ExactSum sum_;
};

}  // namespace gossamer
