#include "lib/plan/sums/exact_reduction.hpp"

#include "lib/collectives/combination.hpp"

namespace gossamer {

ExactReduction::ExactReduction(const Team& team, Reduction reduction, const Shape& shape, std::size_t most_shown)
    : reduction_(reduction), dtype_(shape.dtype), bytes_(shape.bytes()), codec_(make_combination(reduction, dtype_)) {
  if (bytes_ <= most_shown) return;
  all_reduce_.emplace(*team.engine, AllReducePlan(team.shortcuts.for_sum(team.dimensions, bytes_), *codec_, shape,
                                                  {.message_bytes = team.config.message_bytes,
                                                   .saves_memory = team.shortcuts.are_far()}));
}

Task ExactReduction::run(Call& call, std::byte* data, double /*mean*/, SumContext /*context*/) {
  if (all_reduce_) return all_reduce_->run(call, {.data = data});
  if (shown_.empty()) return {};
  std::copy_n(shown_.front(), bytes_, data);
  for (const std::byte* const theirs : shown_.subspan(1)) combine(reduction_, dtype_, {theirs, bytes_}, {data, bytes_});
  return {};
}

}  // namespace gossamer
