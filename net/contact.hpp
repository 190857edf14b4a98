#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"
#include "net/port.hpp"

namespace gossamer {

/// How other hosts reach a listening socket. Travels through the bootstrap as a blob.
struct Contact {
  static constexpr std::size_t kBlobBytes = 256;

  std::uint64_t token = 0;  ///< a process that connects must know it: only the bootstrap tells
  std::uint16_t port = 0;
  std::string host;                      ///< name, for messages
  std::vector<SocketAddress> addresses;  ///< in the order in which to try them; without port

  /// For a port of this host with that binding. The addresses of the network device `interface` come first, if it is
  /// one with IP addresses. Link-local addresses are left out, and so is the loopback unless `interface` names it.
  static Contact of_listener(std::uint16_t port, std::string_view interface, const Binding& binding = {});
  /// Throws `corrupt` for anything that blob() cannot return.
  static Contact from_blob(Bytes blob);
  /// Has kBlobBytes bytes.
  [[nodiscard]] std::vector<std::byte> blob() const;
  /// Has only the bytes of blob() that from_blob() reads.
  [[nodiscard]] std::vector<std::byte> short_blob() const;
  /// Another host sees this host at that address, which may belong to a router with NAT. The router may forward the
  /// port, so the address becomes the last to try. Known, loopback and link-local addresses are ignored.
  void add_outer_address(const SocketAddress& address);
  /// The addresses with the port. `same_host`: 127.0.0.1 comes first.
  [[nodiscard]] std::vector<SocketAddress> candidates(bool same_host) const;
  /// "10.0.0.3:4242, [fd00::3]:4242", as other hosts try them.
  [[nodiscard]] std::string addresses_text() const;
};

/// The last sentence of an error about two hosts of which neither reaches the other.
inline constexpr std::string_view kCureForNoRoute =
    "Hosts that are both behind NAT or a firewall need an overlay network, such as WireGuard";

}  // namespace gossamer
