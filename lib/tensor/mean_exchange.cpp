#include "lib/tensor/mean_exchange.hpp"

#include <algorithm>
#include <utility>

#include "compress/kernels/kernels.hpp"
#include "lib/plan/sums/exact_sum.hpp"
#include "lib/plan/sums/gathered_sum.hpp"

namespace gossamer {

namespace {

/// Returns `rank` and its neighbours in a round, in the order of their positions. All members of a group get the same
/// list, since each receives with equal weights from all other members, and from nobody else; see GraphNeeds::groups.
std::vector<int> group_of(const Topology& topology, int rank, std::uint64_t round) {
  std::vector<int> group = {rank};
  for (const Edge& edge : topology.at(rank, round).in) group.push_back(edge.rank);
  std::ranges::sort(group, {}, [&](int member) { return topology.position(member); });
  return group;
}

/// A small tensor comes with the records by which the members compare their calls.
std::unique_ptr<Summation> make_sum(Plan& plan, const std::vector<RankDimension>& ring) {
  if (plan.headers().extras().shown_bytes > 0) return std::make_unique<GatheredSum>(plan.team(), plan.shape());
  return std::make_unique<ExactSum>(plan.team(), ring, plan.shape());
}

}  // namespace

GroupMean::Group::Group(Plan& plan, std::size_t size)
    : ring(size > 1 ? 1 : 0, RankDimension{{.size = size}, 0, 1, 0, {}}),
      headers(plan.team().engine->memory(), ring, plan.headers().extras()),
      sum(make_sum(plan, ring)) {}

GroupMean::GroupMean(Plan& plan) : plan_(plan) {
  const Team& team = plan.team();
  for (std::uint64_t round = 0; round < team.topology->period(); ++round) {
    const std::size_t size = group_of(*team.topology, team.rank, round).size();
    by_size_.try_emplace(size, plan, size);
  }
}

GroupMean::Group& GroupMean::in_round(std::uint64_t round) {
  const Team& team = plan_.team();
  std::vector<int> group = group_of(*team.topology, team.rank, round);
  Group& found = by_size_.at(group.size());
  if (found.ring.empty()) return found;
  RankDimension& dimension = found.ring.front();
  dimension.digit = static_cast<std::size_t>(std::ranges::find(group, team.rank) - group.begin());
  dimension.peers = std::move(group);
  return found;
}

Task GroupMean::run(Call& call, const CallData& model, MixStep /*step*/) {
  const Team& team = plan_.team();
  const Shape& shape = plan_.shape();
  const std::uint64_t round = plan_.progress().rounds++;
  Group& group = in_round(round);
  const bool finite = !team.config.nonfinite_is_error || kernels::all_finite(shape.dtype, {model.data, shape.bytes()});
  const CallHeader mine{.rank = team.rank,
                        .kind = CallHeader::Kind::gossip,
                        .refusal = static_cast<std::uint8_t>(model.refusal.status()),
                        .is_finite = finite,
                        .step = static_cast<std::uint32_t>(round)};
  co_await group.headers.run(call, mine, {}, {model.data, group.sum->shown_bytes()});
  group.sum->take_shown(group.headers.shown());
  const std::size_t ranks = group.ring.empty() ? 1 : group.ring.front().size;
  co_await group.sum->run(call, model.data, 1.0 / static_cast<double>(ranks), {});
}

std::size_t GroupMean::memory_bytes() const noexcept {
  std::size_t bytes = 0;
  for (const auto& [size, each] : by_size_) bytes += each.sum->memory_bytes();
  return bytes;
}

}  // namespace gossamer
