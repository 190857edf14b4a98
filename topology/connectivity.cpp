// Which vertices of a graph reach which others, and how far apart they are.
#include <algorithm>
#include <cstdint>
#include <numeric>
#include <set>
#include <vector>

#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr int kUnreached = -1;

// The arcs of all rounds, as a list of successors for each vertex. Every rank makes these lists, so they take only four
// bytes for an arc.
class Successors {
 public:
  // With `tail` &Arc::to and `head` &Arc::from, paths go against the arcs.
  Successors(const GossipGraph& graph, std::size_t Arc::*tail, std::size_t Arc::*head) : first_(graph.size + 1) {
    for (const MixingRound& round : graph.rounds) {
      for (const Arc& arc : round.arcs) ++first_[arc.*tail + 1];
    }
    std::partial_sum(first_.begin(), first_.end(), first_.begin());
    heads_.resize(first_.back());
    std::vector<std::size_t> next = first_;
    for (const MixingRound& round : graph.rounds) {
      for (const Arc& arc : round.arcs) heads_[next[arc.*tail]++] = static_cast<std::uint32_t>(arc.*head);
    }
  }

  // By vertex: the arcs of the shortest path from `start`, or kUnreached.
  [[nodiscard]] std::vector<int> distances_from(std::size_t start) const {
    std::vector<int> distances(first_.size() - 1, kUnreached);
    distances[start] = 0;
    std::vector<std::size_t> reached = {start};
    for (std::size_t visited = 0; visited < reached.size(); ++visited) {
      const std::size_t vertex = reached[visited];
      for (std::size_t i = first_[vertex]; i < first_[vertex + 1]; ++i) {
        if (distances[heads_[i]] != kUnreached) continue;
        distances[heads_[i]] = distances[vertex] + 1;
        reached.push_back(heads_[i]);
      }
    }
    return distances;
  }

 private:
  std::vector<std::size_t> first_;  // by vertex: where its successors begin in heads_
  std::vector<std::uint32_t> heads_;
};

// A graph of the ranks, with an arc from a rank to every rank that it sends to in some round.
GossipGraph arcs_of(const Topology& topology) {
  GossipGraph graph{.size = static_cast<std::size_t>(topology.size()), .rounds = {{}}, .directed = true};
  for (int rank = 0; rank < topology.size(); ++rank) {
    std::set<int> receivers;
    for (std::uint64_t round = 0; round < topology.period(); ++round) {
      for (const Edge& edge : topology.at(rank, round).out) receivers.insert(edge.rank);
    }
    for (const int other : receivers) {
      graph.rounds[0].arcs.push_back({static_cast<std::size_t>(rank), static_cast<std::size_t>(other)});
    }
  }
  return graph;
}

}  // namespace

std::vector<std::size_t> disconnected_vertices(const GossipGraph& graph) {
  const std::vector<int> there = Successors(graph, &Arc::from, &Arc::to).distances_from(0);
  const std::vector<int> back = Successors(graph, &Arc::to, &Arc::from).distances_from(0);
  std::vector<std::size_t> apart;
  for (std::size_t vertex = 1; vertex < graph.size; ++vertex) {
    if (there[vertex] == kUnreached || back[vertex] == kUnreached) apart.push_back(vertex);
  }
  return apart;
}

int diameter_of(const Topology& topology) {
  const Successors successors(arcs_of(topology), &Arc::from, &Arc::to);
  int longest = 0;
  for (std::size_t start = 0; start < static_cast<std::size_t>(topology.size()); ++start) {
    longest = std::max(longest, std::ranges::max(successors.distances_from(start)));
  }
  return longest;
}

}  // namespace gossamer
