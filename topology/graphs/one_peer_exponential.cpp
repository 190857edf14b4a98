#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

// The exponential graph taken apart, one hop a round (Ying et al., NeurIPS 2021).
GossipGraph one_peer_exponential(const Options& /*options*/, const Layout& layout) {
  GossipGraph graph{.size = layout.size, .rounds = {}, .directed = true, .weighted = true};
  for (std::size_t hop = 1; hop < layout.size; hop *= 2) {
    MixingRound& round = graph.rounds.emplace_back();
    for (std::size_t i = 0; i < layout.size; ++i) round.arcs.push_back({i, (i + hop) % layout.size, 0.5});
  }
  return graph;
}

}  // namespace

TopologyEntry one_peer_exponential_entry() noexcept {
  return {.name = "one-peer-exponential",
          .summary =
              "gossip: in round t each rank sends to the rank 2^t further on. If n is a power of two, the mean is "
              "exact after log2 n rounds",
          .form = "one-peer-exponential",
          .make = one_peer_exponential};
}

}  // namespace gossamer
