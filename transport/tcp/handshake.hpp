#pragma once

#include "net/contact.hpp"
#include "net/rank_handshakes.hpp"
#include "transport/tcp/stream_source.hpp"

namespace gossamer::tcp {

/// Throws `system` if no port is free.
Port listen_on_one_of(const PortRange& ports, const Binding& binding);
/// Returns how peers reach `port` by the addresses of `devices`, or by all addresses if there are no devices.
Contact contact_on(const std::vector<std::string>& devices, std::uint16_t port);
/// Throws `argument` if there are devices, and `contact` has no address of them.
void expect_addresses(const Contact& contact, const std::vector<std::string>& devices);

/// This class makes the connections of an endpoint. Of two ranks, the lower one has the first turn. No function blocks.
class Handshakes final : public StreamSource {
 public:
  /// Peers shall use the addresses of `devices`, or all if there are none. Throws `system` if no port is free.
  Handshakes(const EndpointContext& context, const PortRange& ports, const std::vector<std::string>& devices);
  Handshakes(Handshakes&&) = delete;

  [[nodiscard]] std::vector<std::byte> address() const override;
  [[nodiscard]] std::uint16_t port() const noexcept override { return self_.port; }
  void connect(int peer, Bytes address, bool same_host) override;
  bool connect_again(int peer, const Fd& socket) override;
  std::vector<Arrival> step() override;
  [[nodiscard]] bool is_connecting() const noexcept override { return ranks_.is_connecting(); }
  [[nodiscard]] std::vector<pollfd> waits_for() const override { return ranks_.waits_for(); }
  void note_stall(int /*peer*/, Clock::duration /*stall*/) override {}  // Such connections cannot be replaced.
  void give_back(int /*peer*/, std::unique_ptr<Stream> /*stream*/) noexcept override {}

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
