#include "lib/tensor/own_moves_sum.hpp"

namespace gossamer {

OwnMovesSum::OwnMovesSum(Plan& plan, const CommonModel& common, ElementRange elements)
    : plan_(plan),
      common_(common),
      result_{.ranks = static_cast<std::uint64_t>(plan.team().size),
              .squares = std::vector<double>(common.arrays_of(elements).size())},
      sum_(plan.team(), plan.team().shortcuts.for_sum(plan.team().dimensions, result_.squares.size() * sizeof(double)),
           {DType::float64, {result_.squares.size()}}) {}

// The sum needs no headers, since the mean has compared the ranks' calls.
Task OwnMovesSum::run_after(Task mean, CommonModel::Part moves, std::uint64_t steps) {
  constexpr double kMostSquares = 1e290;  // Sums over ranks and arrays stay finite.
  result_.steps = steps;
  common_.find_squares(moves, result_.squares);
  for (double& each : result_.squares) each = each < kMostSquares ? each : kMostSquares;
  co_await mean;
  plan_.call().tag = plan_.next_tag();
  co_await sum_.run(plan_.call(), reinterpret_cast<std::byte*>(result_.squares.data()), 1.0 / plan_.team().size, {});
}

}  // namespace gossamer
