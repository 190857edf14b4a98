#pragma once

#include <vector>

#include "base/fd.hpp"
#include "transport/transport.hpp"

namespace gossamer {

/// Passes each transfer on to the endpoint that leads to its peer. Subclasses own the endpoints, and call route() when
/// they connect. An endpoint that leads to no peer is never polled.
class RoutedEndpoint : public Endpoint {
 public:
  /// Throws `system` if the system has no descriptor left.
  explicit RoutedEndpoint(int rank);

  void send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) final {
    endpoint_to(peer).send(peer, tag, data, transfer);
  }
  void send_with_tail(int peer, std::uint64_t tag, MutableBytes message, Bytes tail, Transfer& transfer) final {
    endpoint_to(peer).send_with_tail(peer, tag, message, tail, transfer);
  }
  void receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) final {
    endpoint_to(peer).receive(peer, tag, buffer, transfer);
  }
  bool progress() final;
  void abandon(Transfer& transfer) noexcept final;
  void halt() noexcept final;
  void announce_failure(Bytes cause) noexcept final;
  [[nodiscard]] Bytes cause_of(int peer) const noexcept final;
  [[nodiscard]] bool reads_peers_memory() const noexcept final;
  [[nodiscard]] Received received_from(int peer) const noexcept final;
  std::optional<int> take_lost_peer() noexcept final;
  [[nodiscard]] OwnLink link() const noexcept final;
  void forget(int peer) noexcept final;
  [[nodiscard]] std::string_view failure() const noexcept final;
  [[nodiscard]] int event_fd() const noexcept final {
    return used_.size() == 1 ? used_.front()->event_fd() : events_.get();
  }
  bool arm() final;
  [[nodiscard]] std::string describe() const override;

 protected:
  void route(int peer, Endpoint& endpoint);
  /// Polls the endpoint, even if no route leads through it.
  void use(Endpoint& endpoint);
  [[nodiscard]] int rank() const noexcept { return rank_; }

 private:
  [[nodiscard]] Endpoint* find(int peer) const noexcept;
  [[nodiscard]] Endpoint& endpoint_to(int peer) const;

  int rank_;
  Fd events_;                       // readable when the descriptor of any endpoint in used_ is
  std::vector<Endpoint*> by_peer_;  // null: not connected
  std::vector<Endpoint*> used_;
};

}  // namespace gossamer
