#pragma once

#include <vector>

#include "lib/team/team_call.hpp"

namespace gossamer {

/// Who exchanges with whom in the calls on sharded tensors. Every rank *owns* a shard, and has a *proxy* on each other
/// host. The proxy sends the owner that host's sum of the shard, and gets the owner's shard for that host. Where ranks
/// share no memory, each rank counts as a host.
struct Proxies {
  /// Without `by_hosts` each rank counts as a host, even if ranks share memory.
  explicit Proxies(const Team& team, bool by_hosts = true);

  /// This rank, followed by the ranks whose proxy it is.
  [[nodiscard]] const std::vector<int>& owners() const noexcept { return owners_by_place[place]; }

  std::vector<std::vector<int>> owners_by_place;  ///< The owners() of each rank of this host.
  std::size_t place = 0;                          ///< This rank's number on its host.
  std::vector<int> own;                           ///< This rank's proxies.
};

/// Collective. Connects all owners to their proxies; see connect_further().
void connect_proxies(TeamCall& call);

}  // namespace gossamer
