#include "lib/team/proxies.hpp"

#include <algorithm>
#include <set>

#include "lib/team/connections.hpp"
#include "transport/routed_endpoint.hpp"

namespace gossamer {
namespace {

/// Exchanges blobs over the connections that the team has.
class TeamBootstrap final : public Bootstrap {
 public:
  explicit TeamBootstrap(TeamCall& call) noexcept : call_(call) {
    carrier = call.team().carrier;
    listener = call.team().listener;
  }
  [[nodiscard]] int rank() const noexcept override { return call_.team().rank; }
  [[nodiscard]] int size() const noexcept override { return call_.team().size; }
  [[nodiscard]] std::string device() const override { return call_.team().device; }

  std::vector<std::byte> allgather(Bytes mine) override {
    std::vector<std::byte> all(mine.size() * static_cast<std::size_t>(size()));
    if (all.empty()) return all;
    call_.gather(mine, mine.size(),
                 [&](std::size_t rank, Bytes blob) { std::ranges::copy(blob, &all[rank * blob.size()]); });
    return all;
  }

 private:
  TeamCall& call_;
};

/// Reaches the ranks `added` by a second endpoint, and all other ranks by the team's first endpoint.
class JoinedEndpoints final : public RoutedEndpoint {
 public:
  JoinedEndpoints(const Team& team, std::unique_ptr<Endpoint> second, std::span<const int> added)
      : RoutedEndpoint(team.rank), second_(std::move(second)) {
    for (int peer = 0; peer < team.size; ++peer) route(peer, *team.endpoint);
    for (const int peer : added) route(peer, *second_);
    use(*second_);  // Other ranks may test their RDMA link against this endpoint.
  }

  [[nodiscard]] std::vector<std::byte> address() const override { return second_->address(); }
  void connect(int peer, Bytes address, bool same_host) override {
    second_->connect(peer, address, same_host);
    route(peer, *second_);
  }

 private:
  std::unique_ptr<Endpoint> second_;
};

std::vector<int> unconnected_peers(const Team& team) {
  const Proxies proxies(team);
  std::set<int> peers(proxies.own.begin(), proxies.own.end());
  peers.insert(proxies.owners().begin() + 1, proxies.owners().end());
  for (const int rank : team.neighbours()) peers.erase(rank);
  for (const int rank : team.shortcuts.peers()) peers.erase(rank);
  return {peers.begin(), peers.end()};
}

/// This is a coroutine, since only the driving thread may touch the engine's endpoint and the failure detector.
Task take_connections(CoroutineHome& /*home*/, const Team& team, FailureDetector* detector) {
  team.engine->switch_to(*team.endpoint_with_proxies);
  if (detector != nullptr) team.failure_detector->adopt(*detector);
  co_return;
}

}  // namespace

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
  const std::vector<int> peers = unconnected_peers(team);
  if (std::ranges::max(call.gather(peers.size())) > 0) {
    TeamBootstrap bootstrap(call);
    Listener listener;
    listener.rdma.had_rdma = team.has_rdma;
    Connections added;
    try {
      added = connect_ranks(bootstrap, team.config, team.places, {peers}, std::move(listener));
    } catch (const Error& error) {
      fail(error.status(), "a sharded tensor needs connections between all hosts: ", error.what());
    }
    team.endpoint_with_proxies = std::make_unique<JoinedEndpoints>(team, std::move(added.endpoint), peers);
    CoroutineHome home;
    team.engine->run(home, take_connections(home, team, added.detector.get()));
  }
  team.reaches_proxies = true;
}

}  // namespace gossamer
