#include "lib/plan/sums/summation.hpp"

#include "lib/plan/sums/exact_reduction.hpp"
#include "lib/plan/sums/exact_sum.hpp"
#include "lib/plan/sums/gathered_sum.hpp"
#include "lib/plan/sums/host_sum.hpp"
#include "lib/plan/sums/linear_sum.hpp"
#include "lib/plan/sums/piggyback_sum.hpp"
#include "lib/plan/sums/stepwise_sum.hpp"
#include "lib/plan/unregistered_calls.hpp"

namespace gossamer {

SumFacts SumParts::facts(TensorCodec* of_sum) const noexcept {
  SumFacts facts{.bytes = shape.bytes(),
                 .element_bytes = size_of(shape.dtype),
                 .ranks = ranks.team.size,
                 .sends_messages = ranks.team.size > 1 && (board == nullptr || board->group().sums_in_records()),
                 .has_slots = board != nullptr && (board->slot_bytes() > 0 || board->common_slots() != nullptr) &&
                              ranks.are_all()};
  if (of_sum != nullptr && !is_uncompressed(*of_sum))
    facts.codec = of_sum->linear() != nullptr ? SumFacts::Codec::linear : SumFacts::Codec::stepwise;
  return facts;
}

std::unique_ptr<Summation> make_summation(Algorithm algorithm, const SumParts& parts) {
  const Team& team = parts.ranks.team;
  const Shape& shape = parts.shape;
  switch (algorithm) {
    case Algorithm::shards:  // The network level is empty.
      return std::make_unique<ExactSum>(team, team.dimensions, Shape{shape.dtype, {0}});
    case Algorithm::combination:
      return std::make_unique<ExactReduction>(team, parts.reduction, shape, UnregisteredCalls::shown_bytes(team.size));
    case Algorithm::host_codec:
      return std::make_unique<HostSum>(team, parts.board, shape, parts.codec);
    case Algorithm::linear:
      return std::make_unique<LinearSum>(parts.ranks, shape, *parts.state);
    case Algorithm::stepwise:
      return std::make_unique<StepwiseSum>(parts.ranks, shape, *parts.state);
    case Algorithm::gathered:
      return std::make_unique<GatheredSum>(team, shape);
    case Algorithm::piggyback:
      return std::make_unique<PiggybackSum>(team, *parts.piggyback, shape);
    case Algorithm::shared_memory:
      return std::make_unique<HostSum>(team, parts.board, shape);
    case Algorithm::pipeline:
      return std::make_unique<ExactSum>(team, team.shortcuts.for_sum(parts.ranks.dimensions, shape.bytes()), shape);
    case Algorithm::isotropic:
    case Algorithm::nccl:
    case Algorithm::host_shares:
      break;
  }
  fail(Status::internal, "a local level is no summation");
}

std::unique_ptr<Summation> make_summation(const SumParts& parts) {
  return make_summation(
      choose_algorithm(parts.facts(parts.state != nullptr ? &parts.state->codec() : nullptr)).algorithm, parts);
}

}  // namespace gossamer
