#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>

#include "tests/members/simulator/timeline.hpp"

namespace gossamer::faults {

class Network;
class Socket;

/// The way from one host to another. Each count says how many faults of that kind are under way.
struct Path {
  static constexpr std::size_t kLongestSmallPacket = 1400;

  Time latency{0};
  double bytes_per_second = 1e9;
  int cuts = 0;   ///< All packets are lost.
  int holes = 0;  ///< Only small packets pass.
  int holds = 0;  ///< The packets wait in `held`.
  std::vector<std::function<void()>> held;
  Time free_from{0};  ///< Earlier packets take the path until then.
};

struct Host {
  Network& network;
  std::size_t number;
  std::uint32_t address;  ///< IPv4, in the host's byte order.
  std::map<std::uint16_t, Socket*> listeners{};
  std::vector<std::shared_ptr<Socket>> sockets{};  ///< These have reached another socket.
  std::uint16_t last_port = 40000;

  [[nodiscard]] std::string name() const { return "h" + std::to_string(number); }
};

/// Hosts 10.0.0.1, 10.0.0.2 and so on, with a Path between any two of them.
class Network {
 public:
  Network(Timeline& events, std::size_t count, Time latency);

  [[nodiscard]] Path& path(const Host& from, const Host& to) noexcept {
    return paths_[from.number * hosts.size() + to.number];
  }
  /// Null if no host has the address.
  [[nodiscard]] Host* host_at(std::uint32_t address) noexcept;
  /// Returns when a packet that is sent now will arrive, or nothing if the path loses it.
  std::optional<Time> carry(Path& path, std::size_t bytes);
  /// Lets the event happen when so many more packets have been sent. So a fault can hit any phase of a protocol.
  void after_packets(std::uint64_t count, std::function<void()> happen) {
    triggers_.emplace(packets_ + count, std::move(happen));
  }

  Timeline& timeline;
  std::deque<Host> hosts;
  std::size_t buffer_bytes = 1 << 20;  ///< A socket takes so many bytes that are not acknowledged.

 private:
  std::vector<Path> paths_;
  std::uint64_t packets_ = 0;
  std::multimap<std::uint64_t, std::function<void()>> triggers_;
};

}  // namespace gossamer::faults
