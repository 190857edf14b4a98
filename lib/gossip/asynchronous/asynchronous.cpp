#include "lib/gossip/asynchronous/asynchronous.hpp"

#include <set>

#include "lib/gossip/asynchronous/pairwise.hpp"
#include "lib/gossip/asynchronous/push_sum.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {

std::unique_ptr<Asynchronous> make_asynchronous(const AsynchronousSetup& setup) {
  const GossipMethod& method = find_gossip_method(setup.gossip.mixing);
  if (std::holds_alternative<PairwiseAverages>(method.kind)) {
    check_graph(sentence("mixing=", method.name), method.graph, setup.topology);
    return std::make_unique<Pairwise>(setup);
  }
  check_graph("goss_push", {.sums = Stochastic::columns}, setup.topology);
  if (setup.gossip.staleness) {
    check_graph(sentence("staleness=", *setup.gossip.staleness), {.constant = true}, setup.topology);
  }
  return std::make_unique<AsynchronousPushSum>(setup);
}

std::vector<int> neighbours_of(const Topology& topology, int rank, std::vector<Edge> Neighbourhood::*side) {
  std::set<int> ranks;
  for (std::uint64_t round = 0; round < topology.period(); ++round) {
    const Neighbourhood around = topology.at(rank, round);
    for (const Edge& edge : around.*side) ranks.insert(edge.rank);
  }
  return {ranks.begin(), ranks.end()};
}

}  // namespace gossamer
