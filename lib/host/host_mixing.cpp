#include "lib/host/host_mixing.hpp"

#include <algorithm>
#include <utility>

#include "topology/spectrum.hpp"

namespace gossamer {

HostMixing::HostMixing(Topology hosts, const HostGroup& group) : hosts_(std::move(hosts)), group_(group) {
  if (group.ranks.digit >= group.sharing) return;
  for (const std::vector<int>& ranks : group.ranks_of) partners_.push_back(ranks[group.ranks.digit]);
}

double HostMixing::part_of(std::size_t host) const noexcept {
  return static_cast<double>(group_.sharing) / static_cast<double>(group_.ranks_of[host].size());
}

Neighbourhood HostMixing::at(std::uint64_t round) const {
  const Neighbourhood between = hosts_.at(host(), round);
  const double stays = 1 - mixing_part() * (1 - between.self_weight);
  const double self = stays / static_cast<double>(group_.ranks.size);
  return {spread(between.in, self), spread(between.out, self), self};
}

/// Edges to all ranks of these hosts, and with the weight `own` to the other ranks of this one.
std::vector<Edge> HostMixing::spread(const std::vector<Edge>& hosts, double own) const {
  std::vector<Edge> edges;
  for (const int rank : group_.ranks.peers) {
    if (rank != group_.ranks.peers[group_.ranks.digit]) edges.push_back({rank, own});
  }
  for (const Edge& host : hosts) {
    const std::vector<int>& ranks = group_.ranks_of[static_cast<std::size_t>(host.rank)];
    const double weight = host.weight * mixing_part() / static_cast<double>(ranks.size());
    for (const int rank : ranks) edges.push_back({rank, weight});
  }
  std::ranges::sort(edges, {}, &Edge::rank);
  return edges;
}

bool HostMixing::keeps_up_with(const Topology& ranks) const {
  if (group_.even()) return true;
  if (hosts_.period() > 1 || ranks.period() > 1) return false;
  double least = 1;
  for (std::size_t host = 0; host < group_.hosts; ++host) least = std::min(least, part_of(host));
  // Every host goes at least this part of the way. Rounding must not make ranks differ where the gaps are equal.
  constexpr double kRounding = 1e-6;
  return least * hosts_.spectral_gap() >= ranks.spectral_gap() - kRounding;
}

double HostMixing::spectral_gap() const {
  if (group_.even()) return hosts_.spectral_gap();
  const Topology hosts = hosts_.whole();
  std::vector<std::vector<Neighbourhood>> rounds(hosts.period());
  for (std::size_t round = 0; round < rounds.size(); ++round) {
    for (std::size_t host = 0; host < group_.hosts; ++host) rounds[round].push_back(row_of(hosts, host, round));
  }
  return gossip_spectral_gap(rounds, true, false);
}

Neighbourhood HostMixing::row_of(const Topology& hosts, std::size_t host, std::uint64_t round) const {
  Neighbourhood row = hosts.at(static_cast<int>(host), round);
  row.out.clear();
  row.self_weight = 1 - part_of(host) * (1 - row.self_weight);
  for (Edge& edge : row.in) edge.weight *= part_of(host);
  return row;
}

}  // namespace gossamer
