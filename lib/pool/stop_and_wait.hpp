#pragma once

#include <optional>

#include "lib/engine/flight.hpp"

/// Messages from one rank to another, one at a time: the sender waits for the receiver's acknowledgement. So a receiver
/// without room holds up its sender, and no messages pile up. An empty message is the last. For the driving thread.
namespace gossamer {

/// What the two ends have in common.
class StopAndWait {
 public:
  struct Tags {
    std::uint64_t message;
    std::uint64_t acknowledgement;
  };

  StopAndWait(Engine& engine, int peer, Tags tags, Traffic& traffic) noexcept
      : peer_(peer), tags_(tags), traffic_(traffic), message_(engine), acknowledgement_(engine) {}

  [[nodiscard]] int peer() const noexcept { return peer_; }
  /// Returns true once, when the transfers that were last begun have ended, or one of them has failed.
  bool poll() noexcept {
    const bool is_over = !message_.under_way() && !acknowledgement_.under_way();
    if (state_ != State::busy || (!is_over && failed_flight() == nullptr)) return false;
    state_ = failed_flight() == nullptr ? State::idle : State::failed;
    return true;
  }
  /// Whether the last message has been sent, or taken.
  [[nodiscard]] bool has_ended() const noexcept { return has_ended_; }
  /// Whether this end needs nothing more of its peer.
  [[nodiscard]] bool is_closed() const noexcept { return has_ended_ && state_ == State::idle; }
  [[nodiscard]] Flight* failed_flight() noexcept {
    return message_.has_failed() ? &message_ : acknowledgement_.has_failed() ? &acknowledgement_ : nullptr;
  }

 private:
  friend class StopAndWaitSender;
  friend class StopAndWaitReceiver;
  enum class State { idle, busy, failed };

  int peer_;
  Tags tags_;
  Traffic& traffic_;
  Flight message_;
  Flight acknowledgement_;
  State state_ = State::idle;
  bool has_ended_ = false;
};

class StopAndWaitSender : public StopAndWait {
 public:
  using StopAndWait::StopAndWait;

  [[nodiscard]] bool is_ready() const noexcept { return !has_ended_ && state_ == State::idle; }
  /// The sender must be ready, and the message must stay until it is ready again.
  void send(Bytes message) {
    state_ = State::busy;
    has_ended_ = message.empty();
    acknowledgement_.receive(peer_, tags_.acknowledgement, {});
    message_.send(peer_, tags_.message, message, traffic_);
  }
};

class StopAndWaitReceiver : public StopAndWait {
 public:
  using StopAndWait::StopAndWait;

  /// Receives the first message.
  void open(MutableBytes buffer) {
    state_ = State::busy;
    message_.receive(peer_, tags_.message, buffer);
  }
  /// Returns the size of the message in the buffer, if there is one.
  [[nodiscard]] std::optional<std::size_t> arrived() const noexcept {
    return has_ended_ || state_ != State::idle ? std::nullopt : std::optional(message_.bytes());
  }
  /// Acknowledges that message, and receives the next.
  void acknowledge(MutableBytes buffer) {
    state_ = State::busy;
    traffic_.received += message_.bytes();
    has_ended_ = message_.bytes() == 0;
    if (!has_ended_) open(buffer);
    acknowledgement_.send(peer_, tags_.acknowledgement, {}, traffic_);
  }
};

}  // namespace gossamer
