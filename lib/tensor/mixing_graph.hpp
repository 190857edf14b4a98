#pragma once

#include "lib/plan/plan.hpp"

namespace gossamer {

/// Between whom gossip rounds go.
struct MixingGraph {
  const Topology& topology;            ///< its vertices are ranks, or hosts
  int vertex = 0;                      ///< this rank, or its host
  std::span<const int> partners = {};  ///< by host: the rank with which this one exchanges messages
  bool alone = false;                  ///< this rank exchanges no messages: other ranks of its host do

  /// This rank's neighbours in a round, as vertices.
  [[nodiscard]] Neighbourhood at(std::uint64_t round) const {
    return alone ? Neighbourhood{{}, {}, 1} : topology.at(vertex, round);
  }
  /// This rank's neighbours in all rounds, as vertices.
  [[nodiscard]] std::vector<int> neighbours() const { return alone ? std::vector<int>() : topology.neighbours(vertex); }
  /// Replaces the vertices by the ranks with which this one exchanges messages.
  [[nodiscard]] Neighbourhood ranks_of(Neighbourhood around) const {
    if (partners.empty()) return around;
    for (Edge& edge : around.in) edge.rank = partners[static_cast<std::size_t>(edge.rank)];
    for (Edge& edge : around.out) edge.rank = partners[static_cast<std::size_t>(edge.rank)];
    return around;
  }
};

inline MixingGraph mixing_graph_of(const Plan& plan) {
  const HostMixing* const hosts = plan.host_mixing();
  const Topology* const kept = plan.kept_graph().get();
  if (hosts == nullptr) return {kept != nullptr ? *kept : plan.team().graph_of_ranks(), plan.team().rank};
  return {kept != nullptr ? *kept : hosts->hosts(), hosts->host(), hosts->partners(), hosts->partners().empty()};
}

/// The ring, or the named graph, under weights=auto. A method's memory holds only on the graph that has made it, so a
/// loaded run keeps this graph if the configuration leaves the weights to their default. Null if the configuration
/// rules otherwise, or if the neighbours may not be connected. All ranks get the same answer.
[[nodiscard]] std::shared_ptr<const Topology> eager_graph_of(const Plan& plan);

}  // namespace gossamer
