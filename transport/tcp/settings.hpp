#pragma once

#include <string>
#include <vector>

#include "base/spec.hpp"
#include "net/socket.hpp"
#include "transport/transport.hpp"

namespace gossamer::tcp {

/// The transport's keys. Zeros and empty texts: chosen for each connection, or left to the system.
struct Settings {
  static std::span<const Key> keys() noexcept;
  /// Throws `argument`. What neither `options` nor `context` says is the Site's.
  Settings(const Options& options, const EndpointContext& context);

  std::size_t connections = 0;  ///< to each peer
  std::string congestion;
  int send_buffer_bytes = 0;
  int receive_buffer_bytes = 0;
  std::string cuts;  ///< Says which settings of the kernel have made the buffers smaller than they were asked for.
  PortRange ports;
  std::vector<std::string> devices;  ///< whose addresses the peers shall use; none: all of this host

  /// How many connections a peer gets whose round trip takes so long, when there are so many peers.
  [[nodiscard]] std::size_t connections_for(double round_trip_seconds, std::size_t peers) const noexcept;
  /// The congestion control and buffers that connections get, for people.
  [[nodiscard]] std::string text() const;
  /// Sets what a connection needs beside what all sockets have.
  /// Returns whether congestion=auto has chosen BBR.
  [[nodiscard]] bool apply(const Fd& socket) const;

 private:
  void cut_buffer(int& bytes, int option, std::string_view setting);
};

/// The key `connections` allows so many to each peer.
constexpr std::size_t kMostConnections = 64;

/// See round_trip_of().
double round_trip_seconds(const Fd& socket) noexcept;
std::string congestion_control(const Fd& socket);

/// Lets BBR forget what it has measured. See Bursts.
void restart_bbr(const Fd& socket) noexcept;

}  // namespace gossamer::tcp
