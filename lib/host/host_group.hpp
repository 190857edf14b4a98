#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "base/sum_limits.hpp"
#include "lib/collectives/dimension.hpp"
#include "topology/links.hpp"

namespace gossamer {

/// The graph of the hosts whose first ranks are `leaders`, by the spec of a topology. `choice.links`: between the
/// ranks. Throws `argument` if there is none for so many hosts.
Topology graph_of_hosts(std::string_view spec, std::span<const int> leaders, GraphChoice choice);
/// That along which hosts sum: a ring if the ranks' graph is none for so many hosts.
Topology sum_graph_of_hosts(const Topology& ranks, std::span<const int> leaders, const Links& links);

/// Whether each of these ranks runs on the cores of a single cache.
bool are_bound(const std::vector<int>& ranks, std::span<const Place> places);

/// How many ranks sum together.
struct GroupSizes {
  std::size_t host = 0;  ///< at most; 0: all of a host
  /// Ranks that sum first, before the sums of such groups are summed; 0: all sum at once. Nothing: those that share a
  /// cache, on a full host whose ranks are bound.
  std::optional<std::size_t> cache = std::nullopt;
};

/// A rank's *place* is its number in its group, from 0 on: ranks.digit. (A Place says on which host a rank runs.) Under
/// node=N a host has several groups, and each counts as a host here.
///
/// The ranks that sum together because they share memory, and the ranks with which this one then exchanges its share of
/// the sum: those of the same place on the other hosts.
struct HostGroup {
  RankDimension ranks;                 ///< of this host
  std::size_t sharing = 1;             ///< ranks of each host that get a share: as many as the smallest host has
  std::vector<RankDimension> between;  ///< the hosts' graph; empty on one host, and for a rank without a share
  std::vector<int> owners;             ///< all ranks of that graph, see owners_of()
  std::size_t hosts = 1;
  std::size_t largest = 1;                   ///< ranks on the host that has most
  std::size_t host = 0;                      ///< number of this rank's
  std::vector<std::vector<int>> ranks_of{};  ///< by host
  /// The places of the ranks that sum first because they share a cache. One list: all sum at once.
  std::vector<std::vector<std::size_t>> caches{};

  /// Whether there are as many ranks on each host.
  [[nodiscard]] bool even() const noexcept { return sharing == largest; }
  /// See limits::kFewRanksOnHost.
  [[nodiscard]] bool is_full() const noexcept { return ranks.size > limits::kFewRanksOnHost; }
  /// Whether the ranks merge their records on a board, instead of gathering them.
  [[nodiscard]] bool merges_records() const noexcept;
  /// Whether a short sum travels in the records. Otherwise every rank reads the values of all ranks on the board.
  [[nodiscard]] bool sums_in_records() const noexcept { return hosts > 1 || merges_records(); }
  /// The first rank of each host.
  [[nodiscard]] std::vector<int> leaders() const;

  /// `topology`: of all ranks. If no host has two ranks, `between` and `owners` stay empty.
  static HostGroup of(int rank, const Topology& topology, std::span<const Place> places, const Links& links,
                      const GroupSizes& sizes);
  /// "64 ranks in shared memory, 8 at a time, then 2 such groups ring(2)"
  [[nodiscard]] std::string describe() const;
};

}  // namespace gossamer
