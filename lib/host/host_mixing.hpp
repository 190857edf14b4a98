#pragma once

#include "lib/host/host_group.hpp"

namespace gossamer {

/// Gossip rounds between hosts: the ranks of a host first take their mean, which then mixes with the means of the
/// neighbouring hosts.
///
/// If the smallest host has m ranks, then m ranks of each host mix. A host's result is the mean over all its ranks: the
/// m that have mixed, and the others, which still have the host's old mean. So the mean over all ranks does not change,
/// although all hosts count the same in their graph.
class HostMixing {
 public:
  /// `hosts`: their graph, by their numbers in `group`. The group must outlive this object.
  HostMixing(Topology hosts, const HostGroup& group);

  [[nodiscard]] const Topology& hosts() const noexcept { return hosts_; }
  /// Number of this rank's host.
  [[nodiscard]] int host() const noexcept { return static_cast<int>(group_.host); }
  /// By host: the rank that has this rank's place there. Empty if the smallest host has no such place: then this rank
  /// exchanges no messages.
  [[nodiscard]] std::span<const int> partners() const noexcept { return partners_; }
  /// The part of its ranks that mix, on this rank's host.
  [[nodiscard]] double mixing_part() const noexcept { return part_of(group_.host); }

  /// This rank's row and column of the mixing matrix between all ranks.
  [[nodiscard]] Neighbourhood at(std::uint64_t round) const;
  /// See Topology::spectral_gap().
  [[nodiscard]] double spectral_gap() const;
  /// Whether models are sure to come together as fast as by the graph of all ranks. True without a look at the graphs
  /// if all hosts have the same number of ranks; else false if a graph changes from round to round.
  [[nodiscard]] bool keeps_up_with(const Topology& ranks) const;

 private:
  [[nodiscard]] double part_of(std::size_t host) const noexcept;
  /// The host's row of the mixing matrix between hosts. `hosts` has all rows of their graph.
  [[nodiscard]] Neighbourhood row_of(const Topology& hosts, std::size_t host, std::uint64_t round) const;
  [[nodiscard]] std::vector<Edge> spread(const std::vector<Edge>& hosts, double own) const;

  Topology hosts_;
  const HostGroup& group_;
  std::vector<int> partners_;
};

}  // namespace gossamer
