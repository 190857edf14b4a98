#include "lib/team/further_connections.hpp"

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
    tls_seconds = call.team().tls_seconds;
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

/// Reaches the ranks `added` by a second endpoint, and all other ranks by the endpoint that the team has used so far.
class JoinedEndpoints final : public RoutedEndpoint {
 public:
  JoinedEndpoints(const Team& team, std::unique_ptr<Endpoint> second, std::span<const int> added)
      : RoutedEndpoint(team.rank), second_(std::move(second)) {
    Endpoint& first = team.further_endpoints.empty() ? *team.endpoint : *team.further_endpoints.back();
    for (int peer = 0; peer < team.size; ++peer) route(peer, first);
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

std::vector<int> unconnected_peers(const Team& team, std::span<const int> wanted) {
  std::set<int> peers(wanted.begin(), wanted.end());
  for (const std::vector<int>& connected : {team.neighbours(), team.shortcuts.peers(), team.further_peers}) {
    for (const int rank : connected) peers.erase(rank);
  }
  return {peers.begin(), peers.end()};
}

/// This is a coroutine, since only the driving thread may touch the engine's endpoint and the failure detector.
Task take_connections(CoroutineHome& /*home*/, const Team& team, FailureDetector* detector,
                      std::span<const int> peers) {
  team.engine->add_peers(peers);
  team.engine->switch_to(*team.further_endpoints.back());
  if (detector != nullptr) team.failure_detector->adopt(*detector);
  co_return;
}

}  // namespace

/// Up to three ranks are all neighbours on a ring.
void connect_to_mix(const Team& team) {
  if (team.is_connected_to_mix() || team.size <= 3 || team.reaches_mixing_peers) return;
  TeamCall call(team, CallHeader::Kind::first_mix);
  if (team.reaches_mixing_peers) return;  // Another thread was first.
  connect_further(call, team.mixing_peers(),
                  "goss_mix needs further connections for its graph (topology=ring needs none)");
  team.reaches_mixing_peers = true;
}

void connect_further(TeamCall& call, std::span<const int> wanted, std::string_view need) {
  const Team& team = call.team();
  const std::vector<int> peers = unconnected_peers(team, wanted);
  if (std::ranges::max(call.gather(peers.size())) == 0) return;
  TeamBootstrap bootstrap(call);
  Listener listener;
  listener.rdma.had_rdma = team.has_rdma;
  Connections added;
  try {
    added = connect_ranks(bootstrap, team.config, team.places, {peers}, std::move(listener));
  } catch (const Error& error) {
    fail(error.status(), need, ": ", error.what());
  }
  team.further_endpoints.push_back(std::make_unique<JoinedEndpoints>(team, std::move(added.endpoint), peers));
  team.further_peers.insert(team.further_peers.end(), peers.begin(), peers.end());
  CoroutineHome home;
  team.engine->run(home, take_connections(home, team, added.detector.get(), peers));
}

}  // namespace gossamer
