#pragma once

#include <coroutine>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/deadline.hpp"
#include "transport/transport.hpp"

namespace gossamer {

class Call;
class Engine;
class MessageMemory;
struct Failure;

/// Bytes of the messages that a rank has sent and received.
struct Traffic {
  std::uint64_t sent = 0;
  std::uint64_t received = 0;

  void operator+=(const Traffic& other) noexcept {
    sent += other.sent;
    received += other.received;
  }
};

/// `co_await`s the end of a transfer and returns the bytes transferred. Lives in the frame of the coroutine that waits.
class Wait {
 public:
  Wait(Engine& engine, Transfer& transfer, const Call& call) noexcept
      : engine_(engine), transfer_(transfer), call_(call) {}

  [[nodiscard]] bool await_ready() const noexcept;
  void await_suspend(std::coroutine_handle<> waiter) noexcept;
  /// Throws the failure of the transfer or of the communicator; the sentence says in which step of `call` it happened.
  std::size_t await_resume();

 protected:
  /// As await_resume(), but returns nothing if the peer has failed and the call can do without it.
  std::optional<std::size_t> conclude();

 private:
  friend class Engine;
  friend class Signal;
  friend class Timeouts;
  [[nodiscard]] bool in_doubt() const noexcept;
  void leave_list() noexcept;
  [[nodiscard]] Failure failure_of_transfer() const;

  Engine& engine_;
  Transfer& transfer_;
  const Call& call_;
  std::coroutine_handle<> waiter_;
  Clock::time_point since_;   // the beginning, or the last answer of the peer
  Received received_;         // from the peer, when the engine last looked
  Wait* previous_ = nullptr;  // in the engine's list of all waits
  Wait* next_ = nullptr;
  Wait* next_ready_ = nullptr;  // in the engine's queue of waits to resume
  bool queued_ = false;         // in that queue
};

/// A Wait that goes on without a failed peer: `co_await` returns the bytes transferred, or nothing if the peer has
/// failed and the call can do without it.
class TolerantWait : public Wait {
 public:
  using Wait::Wait;
  std::optional<std::size_t> await_resume() { return conclude(); }
};

/// Sends or receives one message at a time. Must not move; to be destroyed by the driving thread, or with no transfer
/// under way. Messages lie in blocks of Engine::memory(), unless they are `of_program` or their failure halts
/// the endpoint.
class Flight {
 public:
  /// `of_program`: messages may lie in any memory that stays until the job is done, as the program's arrays do.
  explicit Flight(Engine& engine, bool of_program = false) noexcept;
  ~Flight() { abandon(); }
  Flight(Flight&&) = delete;

  void send(int peer, std::uint64_t tag, Bytes data, Traffic& traffic);
  /// See Endpoint::send_with_tail(). Only for a flight `of_program`.
  void send_with_tail(int peer, std::uint64_t tag, MutableBytes message, Bytes tail, Traffic& traffic);
  void receive(int peer, std::uint64_t tag, MutableBytes buffer);
  [[nodiscard]] Wait done(const Call& call) noexcept { return Wait(engine_, transfer_, call); }
  [[nodiscard]] TolerantWait outcome(const Call& call) noexcept { return {engine_, transfer_, call}; }
  [[nodiscard]] bool under_way() const noexcept { return transfer_.state == Transfer::State::pending; }
  /// Whether the last transfer has failed, and is not abandoned yet. The endpoint may still use the buffer.
  [[nodiscard]] bool has_failed() const noexcept {
    return transfer_.state == Transfer::State::done && transfer_.status != Status::ok;
  }
  /// How the last transfer ended.
  [[nodiscard]] Status status() const noexcept { return transfer_.status; }
  /// Received by the last transfer.
  [[nodiscard]] std::size_t bytes() const noexcept { return transfer_.bytes; }
  /// Gives up a transfer that is under way. The endpoint may still use the buffer, unless that is `of_program`.
  void abandon() noexcept;

 private:
  struct Message : Transfer {
    MessageMemory* owner = nullptr;
    const std::byte* address = nullptr;
    void expose() const noexcept;
  };

  bool refused(int peer) noexcept;
  template <typename Post>
  void send_by(int peer, Bytes message, Traffic& traffic, const Post& post);

  Engine& engine_;
  Message transfer_;
};

/// Lets one coroutine wait for another one of the same rank. For the driving thread, and one waiter at a time.
class Signal {
 public:
  explicit Signal(Engine& engine) noexcept;
  /// To be called before `co_await signal.raised(call)`, which then lasts until raise() or until the communicator
  /// fails.
  void expect() noexcept;
  /// Which rank keeps this one waiting, for a timeout to name.
  void blame(int rank) noexcept { transfer_.peer = rank; }
  void raise() noexcept;
  /// Lets the time after which the wait would be a failure begin anew.
  void restart() const noexcept;
  [[nodiscard]] Wait raised(const Call& call) noexcept { return Wait(engine_, transfer_, call); }

 private:
  friend class OptionalWait;

  Engine& engine_;
  Transfer transfer_;  // from this rank to itself, unless another is to blame
};

/// A Wait for a signal, or for nothing, which then costs next to nothing.
class OptionalWait {
 public:
  OptionalWait(Signal* signal, const Call& call) noexcept {
    if (signal != nullptr) wait_.emplace(signal->engine_, signal->transfer_, call);
  }

  [[nodiscard]] bool await_ready() const noexcept { return !wait_ || wait_->await_ready(); }
  void await_suspend(std::coroutine_handle<> waiter) noexcept { wait_->await_suspend(waiter); }
  void await_resume() {
    if (wait_) wait_->await_resume();
  }

 private:
  std::optional<Wait> wait_;
};

}  // namespace gossamer
