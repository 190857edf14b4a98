#include "lib/team/network_endpoints.hpp"

#include "base/blob.hpp"

namespace gossamer {
namespace {

/// What an address begins with, for each neighbour.
struct Route {
  std::int32_t peer;
  std::uint32_t network;
};

}  // namespace

NetworkEndpoints::NetworkEndpoints(int rank, std::vector<std::unique_ptr<Endpoint>> endpoints, Routes routes)
    : RoutedEndpoint(rank), endpoints_(std::move(endpoints)), routes_(std::move(routes)) {}

/// The number of routes, the routes, then of each endpoint the length and the bytes of its address.
std::vector<std::byte> NetworkEndpoints::address() const {
  Blob bytes;
  append(bytes, std::uint64_t{routes_.size()});
  for (const auto& [peer, network] : routes_) append(bytes, Route{peer, static_cast<std::uint32_t>(network)});
  for (const auto& endpoint : endpoints_) {
    const Blob part = endpoint->address();
    append(bytes, std::uint64_t{part.size()});
    append_bytes(bytes, part);
  }
  return bytes;
}

void NetworkEndpoints::connect(int peer, Bytes address, bool same_host) {
  ByteReader reader(address);
  std::uint32_t network = 0;  // by which the peer reaches this rank
  for (auto count = reader.get<std::uint64_t>(); count > 0; --count) {
    const auto theirs = reader.get<Route>();
    if (theirs.peer == rank()) network = theirs.network;
  }
  for (; network > 0; --network) reader.take(reader.get<std::uint64_t>());
  Endpoint& endpoint = *endpoints_[routes_.at(peer)];
  endpoint.connect(peer, reader.take(reader.get<std::uint64_t>()), same_host);
  route(peer, endpoint);
}

}  // namespace gossamer
