#pragma once

#include "net/contact.hpp"
#include "net/rank_handshakes.hpp"
#include "transport/transport.hpp"

namespace gossamer::tcp {

/// This class makes the connections of an endpoint. Of two ranks, the lower one has the first turn. No function blocks.
class Handshakes {
 public:
  /// Peers shall use the addresses of `devices`, or all if there are none. Throws `system` if no port is free.
  Handshakes(const EndpointContext& context, const PortRange& ports, const std::vector<std::string>& devices);
  Handshakes(Handshakes&&) = delete;

  [[nodiscard]] std::vector<std::byte> address() const;
  [[nodiscard]] std::uint16_t port() const noexcept { return self_.port; }
  /// Throws `argument` for bytes that are no address().
  void connect(int peer, Bytes address, bool same_host);
  /// Makes one more connection, over the same route as `socket`. False if `socket` is not connected any more.
  bool connect_again(int peer, const Fd& socket);

  /// These three functions are those of RankHandshakes.
  std::vector<RankHandshakes::Outcome> step();
  [[nodiscard]] bool is_connecting() const noexcept { return ranks_.is_connecting(); }
  [[nodiscard]] std::vector<pollfd> waits_for() const { return ranks_.waits_for(); }

 private:
  struct Peer {
    RankHandshakes::Hello hello;  ///< This rank has said it last.
    std::uint64_t answer;
  };

  int rank_;
  Acceptor acceptor_;
  Contact self_;
  RankHandshakes ranks_;
  std::uint64_t answer_;
  std::vector<Peer> peers_;  // The index is the rank.
};

}  // namespace gossamer::tcp
