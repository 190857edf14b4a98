#include "lib/plan/sums/summation.hpp"

#include "lib/plan/sums/exact_sum.hpp"
#include "lib/plan/sums/gathered_sum.hpp"
#include "lib/plan/sums/host_sum.hpp"
#include "lib/plan/sums/linear_sum.hpp"
#include "lib/plan/sums/stepwise_sum.hpp"

namespace gossamer {

std::unique_ptr<Summation> make_exact_sum(const SumRanks& ranks, const std::shared_ptr<HostBoard>& board,
                                          const Shape& shape) {
  if (board != nullptr && board->slot_bytes() > 0 && ranks.are_all())
    return std::make_unique<HostSum>(ranks.team, board, shape);
  return std::make_unique<ExactSum>(ranks.team, ranks.team.shortcuts.for_sum(ranks.dimensions, shape.bytes()), shape);
}

std::unique_ptr<Summation> make_summation(const SumRanks& ranks, const std::shared_ptr<HostBoard>& board,
                                          const Shape& shape, TensorState& state, std::size_t most_shown) {
  if (state.codec().linear() != nullptr) return std::make_unique<LinearSum>(ranks, shape, state);
  if (!is_uncompressed(state.codec())) return std::make_unique<StepwiseSum>(ranks, shape, state);
  const bool sends_messages = ranks.team.size > 1 && (board == nullptr || board->group().hosts > 1);
  if (sends_messages && ranks.are_all() && GatheredSum::suits(ranks.team, shape, most_shown))
    return std::make_unique<GatheredSum>(ranks.team, shape);
  return make_exact_sum(ranks, board, shape);
}

}  // namespace gossamer
