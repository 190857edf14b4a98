#pragma once

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>

#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/fd.hpp"

namespace gossamer {

/// An IPv4 or IPv6 address with its port.
struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t length = 0;

  /// `ip` has the 4 bytes of IPv4 or the 16 bytes of IPv6, in the network's order. The port is 0.
  static SocketAddress of_ip(Bytes ip) noexcept;
  /// 127.0.0.1
  static SocketAddress loopback() noexcept;

  [[nodiscard]] bool is_ipv6() const noexcept { return storage.ss_family == AF_INET6; }
  /// Returns the bytes that of_ip() takes. They lie within this object.
  [[nodiscard]] Bytes ip() const noexcept;
  [[nodiscard]] std::uint16_t port() const noexcept;
  [[nodiscard]] SocketAddress with_port(std::uint16_t number) const noexcept;
  /// Returns a form that is the same on both ends of a connection: a listener for IPv6 shows IPv4 addresses in another
  /// form, and each host has its own numbers for interfaces.
  [[nodiscard]] SocketAddress neutral() const noexcept;
  /// Whether the address is that of a loopback, or is a link-local address of IPv6. Other hosts cannot dial these.
  [[nodiscard]] bool is_local_only() const noexcept;
  /// False for local addresses, and for those of private networks (RFC 1918 and 4193).
  [[nodiscard]] bool is_public() const noexcept;
  /// Whether both addresses have the same neutral() form, apart from their ports.
  [[nodiscard]] bool has_ip_of(const SocketAddress& other) const noexcept;
  /// "10.0.0.3:4242" or "[fe80::1]:4242".
  [[nodiscard]] std::string text() const;
};

using PortRange = std::pair<std::uint16_t, std::uint16_t>;  ///< from, to; 0, 0: any free port

// All sockets below are TCP, non-blocking and closed on exec. No function blocks, except resolve() and wait_for(). A
// function that fails returns an invalid Fd and sets errno.

/// Listens on `port` (0: any free one) of all interfaces, IPv6 and IPv4.
Fd listen_on(std::uint16_t port);
/// Listens on this address alone.
Fd listen_at(const SocketAddress& address);
std::uint16_t local_port(const Fd& socket);
/// Accepts the next connection that waits. Invalid if none does.
Fd accept_on(const Fd& listener);
/// Begins to connect. Unless `max_segment_bytes` is 0, no packet in either direction carries more bytes.
Fd start_connect(const SocketAddress& to, int max_segment_bytes = 0);
/// What start_connect() has come to: 0 connected, EINPROGRESS not yet, else the errno of the failure.
int connect_result(const Fd& socket);
/// Firewalls forget connections that are silent for minutes, as between outer steps. This function prevents that.
void keep_alive(const Fd& socket) noexcept;

/// Lets the close of the socket reset its connection. The other side then gets an error instead of the end of the
/// bytes.
void reset_at_close(const Fd& socket) noexcept;

/// The addresses of this side and of the other side; of length 0 if there is none.
SocketAddress local_address(const Fd& socket);
SocketAddress peer_address(const Fd& socket);
/// Whether either of these addresses is public. Behind NAT the other side may get another answer.
bool has_public_end(const Fd& socket);
/// The addresses and ports of both ends of a connection. Both ends get the same text, unless a proxy or NAT is between
/// them.
std::string ends_text(const Fd& socket);

/// Sleeps until a descriptor is ready, which its `revents` say, or until the time is over; less if a signal arrives.
void wait_for(std::span<pollfd> descriptors, double seconds);

/// The addresses of a host, given by name or by number. May block in the name service. On failure the result is empty
/// and `error` is getaddrinfo's code.
std::vector<SocketAddress> resolve(const std::string& host, std::uint16_t port, int& error);
/// The address if `host` is a numeric one, else nothing. Never blocks.
std::vector<SocketAddress> numeric_address(const std::string& host);
/// "Connection refused"
std::string errno_text(int error);

}  // namespace gossamer
