#include <algorithm>
#include <cmath>
#include <map>
#include <string>
#include <utility>

#include "base/error.hpp"
#include "base/quotes.hpp"
#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"
#include "topology/weights.hpp"

namespace gossamer {
namespace {

// For each arc the rounds that have it, such as "0,3".
std::map<std::pair<int, int>, std::string> rounds_by_arc(const Topology& topology) {
  std::map<std::pair<int, int>, std::string> rounds;
  for (std::uint64_t round = 0; round < topology.period(); ++round) {
    for (int rank = 0; rank < topology.size(); ++rank) {
      for (const Edge& edge : topology.at(rank, round).out) {
        std::string& text = rounds[{rank, edge.rank}];
        text += (text.empty() ? "" : ",") + std::to_string(round);
      }
    }
  }
  return rounds;
}

// True if every arc has its opposite in the same rounds, so that one edge can stand for both.
bool all_both_ways(const std::map<std::pair<int, int>, std::string>& rounds) {
  return std::all_of(rounds.begin(), rounds.end(), [&](const auto& arc) {
    const auto opposite = rounds.find({arc.first.second, arc.first.first});
    return opposite != rounds.end() && opposite->second == arc.second;
  });
}

constexpr double kWeightRounding = 1e-12;

// A cluster for each host. The ranks of a host have adjacent positions.
std::string hosts_text(const Topology& topology, std::span<const Place> places) {
  std::string text;
  int hosts = 0;
  for (std::size_t position = 0; position < places.size(); ++position) {
    const auto host = [&](std::size_t at) { return places[static_cast<std::size_t>(topology.rank_at(at))].host; };
    if (position == 0 || host(position - 1) != host(position)) {
      text += sentence("  subgraph cluster_", hosts, " {\n    label=\"host ", hosts, "\";\n   ");
      ++hosts;
    }
    text += sentence(' ', topology.rank_at(position), ';');
    if (position + 1 == places.size() || host(position + 1) != host(position)) text += "\n  }\n";
  }
  return text;
}

// The weights of the arcs; none if who reads the edges alone finds the same.
std::map<std::pair<int, int>, double> own_weights(const Topology& topology, bool both_ways) {
  GossipGraph edges{.size = static_cast<std::size_t>(topology.size()), .rounds = {{}}, .directed = !both_ways};
  std::map<std::pair<int, int>, double> weights;
  for (int rank = 0; rank < topology.size(); ++rank) {
    for (const Edge& edge : topology.at(rank, 0).in) {
      edges.rounds[0].arcs.push_back({static_cast<std::size_t>(edge.rank), static_cast<std::size_t>(rank)});
      weights[{edge.rank, rank}] = edge.weight;
    }
  }
  set_weights(edges, "auto", topology.spec());
  const bool as_read = std::ranges::all_of(edges.rounds[0].arcs, [&](const Arc& arc) {
    return std::abs(arc.weight - weights.at({static_cast<int>(arc.from), static_cast<int>(arc.to)})) < kWeightRounding;
  });
  return as_read ? std::map<std::pair<int, int>, double>() : weights;
}

// Edges from ranks to themselves, for those whose own weight is not what their row lacks to 1.
std::string own_weights_text(const Topology& topology, std::string_view arrow) {
  std::string text;
  for (int rank = 0; rank < topology.size(); ++rank) {
    const Neighbourhood row = topology.at(rank, 0);
    double sum = row.self_weight;
    for (const Edge& edge : row.in) sum += edge.weight;
    if (std::abs(sum - 1) < kWeightRounding) continue;
    text += sentence("  ", rank, arrow, rank, " [weight=", general(row.self_weight, 17), "];\n");
  }
  return text;
}

}  // namespace

std::string to_dot(const Topology& topology, std::span<const Place> places) {
  if (places.size() != static_cast<std::size_t>(topology.size())) {
    fail(Status::argument, "to_dot: ", places.size(), " places are given for ", topology.size(), " ranks");
  }
  const std::map<std::pair<int, int>, std::string> rounds = rounds_by_arc(topology);
  const bool both_ways = all_both_ways(rounds) && (topology.symmetric() || topology.period() > 1);
  std::string text =
      sentence(both_ways ? "graph" : "digraph", " gossamer {\n  label=", gossamer::quoted(topology.spec()),
               ";\n  node [shape=circle];\n", hosts_text(topology, places));
  const std::string_view arrow = both_ways ? " -- " : " -> ";
  const auto weights =
      topology.period() > 1 ? std::map<std::pair<int, int>, double>() : own_weights(topology, both_ways);
  for (const auto& [arc, label] : rounds) {
    if (both_ways && arc.first > arc.second) continue;
    text += sentence("  ", arc.first, arrow, arc.second);
    if (topology.period() > 1) text += sentence(" [label=", gossamer::quoted(label), "]");
    if (!weights.empty()) text += sentence(" [weight=", general(weights.at(arc), 17), "]");
    text += ";\n";
  }
  return text + (weights.empty() ? "" : own_weights_text(topology, arrow)) + "}\n";
}

}  // namespace gossamer
