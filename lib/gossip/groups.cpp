#include "lib/gossip/groups.hpp"

#include <algorithm>
#include <optional>

#include "base/error.hpp"

namespace gossamer {

std::vector<int> group_of(const Topology& topology, int rank, std::uint64_t round) {
  std::vector<int> group = {rank};
  for (const Edge& edge : topology.at(rank, round).in) group.push_back(edge.rank);
  std::ranges::sort(group, {}, [&](int member) { return topology.position(member); });
  return group;
}

void expect_groups(std::string_view who, const Topology& topology) {
  const std::optional<MatrixFacts::Turn>& ungrouped = topology.facts().ungrouped;
  if (!ungrouped) return;
  fail(Status::argument, who, " needs rounds in which groups of ranks average; rank ", ungrouped->rank,
       " and its neighbours in round ", ungrouped->round, " of topology ", topology.spec(),
       " are none: choose moshpit, matching or complete");
}

}  // namespace gossamer
