#include "lib/team/proxies.hpp"

#include "lib/team/further_connections.hpp"

namespace gossamer {

// Each host begins with the host after it, so that not all proxies send to the same owner at once.
Proxies::Proxies(const Team& team, bool by_hosts) {
  std::vector<std::vector<int>> hosts;
  auto host = static_cast<std::size_t>(team.rank);
  if (team.host && by_hosts) {
    const HostGroup& group = team.host->group();
    hosts = group.ranks_of;
    host = group.host;
    place = group.ranks.digit;
  } else {
    for (int rank = 0; rank < team.size; ++rank) hosts.push_back({rank});
  }
  owners_by_place.resize(hosts[host].size());
  for (std::size_t distance = 0; distance < hosts.size(); ++distance) {
    const std::vector<int>& after = hosts[(host + distance) % hosts.size()];
    for (std::size_t i = 0; i < after.size(); ++i) owners_by_place[i % owners_by_place.size()].push_back(after[i]);
    const std::vector<int>& before = hosts[(host + hosts.size() - distance) % hosts.size()];
    if (distance > 0) own.push_back(before[place % before.size()]);
  }
}

void connect_proxies(TeamCall& call) {
  const Team& team = call.team();
  if (team.reaches_proxies) return;
  const Proxies proxies(team);
  std::vector<int> peers = proxies.own;
  peers.insert(peers.end(), proxies.owners().begin() + 1, proxies.owners().end());
  connect_further(call, peers, "a sharded tensor needs connections between all hosts");
  team.reaches_proxies = true;
}

}  // namespace gossamer
