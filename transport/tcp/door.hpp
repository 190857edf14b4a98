#pragma once

#include <optional>
#include <string>
#include <vector>

#include "net/connector.hpp"
#include "net/contact.hpp"
#include "transport/tcp/settings.hpp"

namespace gossamer::tcp {

/// A connection to a peer that has proved to be one.
struct Arrival {
  int peer = -1;
  bool first = false;         ///< dialled by this rank, which may want more
  FrameStream stream;         ///< ended if no address of the peer answers as it should
  std::string no_route = {};  ///< with what the addresses answer instead
};

/// Where connections between ranks begin. One end of each pair of ranks dials, and says a random number that only ranks
/// of the job know; the other end answers by another one. Whoever says anything else is turned away. No function
/// blocks.
class Door {
 public:
  /// `devices`: whose addresses the peers shall use; none: all of this host. Throws `system` if no port is free.
  Door(int rank, int size, const PortRange& ports, const std::vector<std::string>& devices);

  [[nodiscard]] std::vector<std::byte> address() const;
  [[nodiscard]] std::uint16_t port() const noexcept { return self_.port; }
  /// Throws `argument` for bytes that are no address().
  void dial(int peer, Bytes address, bool same_host);
  /// Dials once more, over the same route as `socket`.
  void dial_again(int peer, const Fd& socket);

  /// Goes on with all connections. Returns those that are ready.
  std::vector<Arrival> step();
  /// Connections are being dialled, which needs step() from time to time.
  [[nodiscard]] bool is_dialling() const noexcept { return !calls_.empty(); }
  /// The descriptors that step() waits for.
  [[nodiscard]] std::vector<pollfd> waits_for() const;

 private:
  struct Call {
    int peer;
    bool first;
    Connector dialer;
  };
  struct Hello {
    std::uint64_t token;
    std::int32_t rank;
    std::uint32_t line;  ///< number of the connection among those of the two ranks
  };
  struct Peer {
    std::uint64_t token = 0;   ///< that it must be told, if this rank dials it
    std::uint64_t answer = 0;  ///< that it must give
    std::uint64_t lines = 0;   ///< how many have been dialled; of a peer that dials, a bit for each that was answered
  };

  void admit(std::vector<Arrival>& arrivals);
  std::optional<int> judge(FrameStream& stranger);
  void call(int peer, bool first, std::vector<SocketAddress> candidates);

  int rank_;
  int size_;
  Fd listener_;
  Contact self_;
  std::uint64_t answer_;
  std::vector<FrameStream> strangers_;
  std::vector<Call> calls_;
  std::vector<Peer> peers_;  // by rank
};

}  // namespace gossamer::tcp
