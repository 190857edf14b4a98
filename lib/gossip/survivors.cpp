#include "lib/gossip/survivors.hpp"

namespace gossamer {
namespace {

/// Removes the edges of failed ranks and returns the sum of their weights.
double remove_failed(std::vector<Edge>& edges, const HasFailed& failed) {
  double weight = 0;
  std::erase_if(edges, [&](const Edge& edge) {
    const bool gone = failed(edge.rank);
    if (gone) weight += edge.weight;
    return gone;
  });
  return weight;
}

/// By rank: whether a path over survivors leads there from `start`. `side` is &Neighbourhood::out for paths along the
/// edges, &Neighbourhood::in for paths against them.
std::vector<char> reached_from(int start, const Topology& topology, std::vector<Edge> Neighbourhood::*side,
                               const HasFailed& failed) {
  std::vector<char> reached(static_cast<std::size_t>(topology.size()));
  std::vector<int> unvisited = {start};
  reached[static_cast<std::size_t>(start)] = 1;
  int missing = 0;  // Once all survivors are reached, the other edges of a dense graph need no look.
  for (int rank = 0; rank < topology.size(); ++rank) missing += rank == start || failed(rank) ? 0 : 1;
  while (!unvisited.empty() && missing > 0) {
    const int rank = unvisited.back();
    unvisited.pop_back();
    for (std::uint64_t round = 0; round < topology.period(); ++round) {
      const Neighbourhood around = topology.at(rank, round);
      for (const Edge& edge : around.*side) {
        char& there = reached[static_cast<std::size_t>(edge.rank)];
        if (there != 0 || failed(edge.rank)) continue;
        there = 1;
        --missing;
        unvisited.push_back(edge.rank);
      }
    }
  }
  return reached;
}

}  // namespace

Neighbourhood among_survivors(Neighbourhood around, Stochastic sums, const HasFailed& failed) {
  const double received = remove_failed(around.in, failed);
  const double sent = remove_failed(around.out, failed);
  around.self_weight += sums == Stochastic::columns ? sent : received;
  return around;
}

std::vector<int> cut_off_from(int rank, const Topology& topology, const HasFailed& failed) {
  const Topology whole = topology.whole();
  const std::vector<char> hears = reached_from(rank, whole, &Neighbourhood::out, failed);
  const std::vector<char> heard = reached_from(rank, whole, &Neighbourhood::in, failed);
  std::vector<int> others;
  for (int other = 0; other < topology.size(); ++other) {
    const auto index = static_cast<std::size_t>(other);
    if (!failed(other) && (hears[index] == 0 || heard[index] == 0)) others.push_back(other);
  }
  return others;
}

}  // namespace gossamer
