#include "lib/outer/own_moves_sum.hpp"

#include <algorithm>
#include <cmath>

namespace gossamer {

OwnMovesSum::OwnMovesSum(Plan& plan, const CommonModel& common, ElementRange elements)
    : plan_(plan),
      common_(common),
      result_{.ranks = static_cast<std::uint64_t>(plan.team().size),
              .squares = std::vector<double>(common.arrays_of(elements).size())},
      numbers_(result_.squares.size() + (plan.team().config.period_seconds ? 1 : 0)),
      sum_(plan.team(), plan.team().shortcuts.for_sum(plan.team().dimensions, numbers_.size() * sizeof(double)),
           {DType::float64, {numbers_.size()}}) {}

// The sum needs no headers, since the mean has compared the ranks' calls.
Task OwnMovesSum::run_after(Task mean, CommonModel::Part moves, double steps) {
  constexpr double kMostSquares = 1e290;  // Sums over ranks and arrays stay finite.
  const std::span<double> squares = std::span(numbers_).first(result_.squares.size());
  const bool steps_differ = numbers_.size() > squares.size();
  common_.find_squares(moves, squares);
  for (double& each : squares) each = each < kMostSquares ? each : kMostSquares;
  if (steps_differ) numbers_.back() = steps;
  co_await mean;
  plan_.call().tag = plan_.next_tag();
  co_await sum_.run(plan_.call(), reinterpret_cast<std::byte*>(numbers_.data()), 1.0 / plan_.team().size, {});
  std::ranges::copy(squares, result_.squares.begin());
  result_.steps = static_cast<std::uint64_t>(std::round(steps_differ ? numbers_.back() : steps));
}

}  // namespace gossamer
