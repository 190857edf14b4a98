#pragma once

#include <array>
#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "base/fd.hpp"
#include "transport/inproc/operation.hpp"
#include "transport/match_table.hpp"
#include "transport/transport.hpp"

namespace gossamer::inproc {

/// The part of an endpoint that other ranks' threads use. Sends to the endpoint's rank and receives of that rank match
/// here, and operations of this rank that another thread has completed queue up here. All functions are thread-safe; a
/// thread never locks two mailboxes at once.
///
/// The thread that posts the second operation of a match copies the message, without holding the lock. An operation's
/// owner may not free it until withdraw() has taken it back or its completion has come.
class Mailbox : public std::enable_shared_from_this<Mailbox> {
 public:
  /// Throws `system` when the kernel has no event descriptor left.
  Mailbox();

  /// Posts a send to this mailbox's rank; called by the sender's thread. True when `send` is done already.
  bool post_send(Operation& send);
  /// Posts a receive of this mailbox's rank; called by that rank's thread. True when `receive` is done already.
  bool post_receive(Operation& receive);
  /// Takes back an operation that has not been matched yet. False when it has been: then its completion will come.
  bool withdraw(Operation& operation) noexcept;
  /// For an operation of this mailbox's rank that has been matched: returns when the message has been copied.
  void await_copy(const Operation& operation) noexcept;

  /// The operations that other threads have completed since the last call, oldest first, chained by `next`.
  Operation* take_completed() noexcept;
  [[nodiscard]] int event_fd() const noexcept { return event_fd_.get(); }
  /// False when take_completed() has something to return. If true, the next completion makes event_fd() readable.
  bool arm() noexcept;

  /// From now on close() tells `follower`. False when this mailbox has closed already.
  bool follow(const std::shared_ptr<Mailbox>& follower);
  /// Called when the endpoint of this mailbox's rank, `rank`, fails or ends. Waiting sends to `rank` complete with
  /// status `peer`, and so do the followers' receives from `rank`. Only the first call's `cause` is kept.
  void close(int rank, Bytes cause = {});
  /// What close() was given. The bytes stay as long as the mailbox.
  [[nodiscard]] Bytes cause() noexcept;
  /// A rank whose mailbox this one follows, and which has closed it. Each such rank comes once.
  std::optional<int> take_closed_sender() noexcept;

 private:
  void complete(Operation& operation) noexcept;
  void complete_locked(Operation& operation) noexcept;
  void sender_closed(int sender) noexcept;

  std::mutex mutex_;
  MatchTable<Operation> sends_;
  MatchTable<Operation> receives_;
  std::vector<int> closed_senders_;
  std::size_t taken_senders_ = 0;  // of those
  std::vector<std::weak_ptr<Mailbox>> followers_;
  bool closed_ = false;
  std::array<std::byte, kLongestCause> cause_{};  // The failure may be a lack of memory.
  std::size_t cause_bytes_ = 0;

  Operation* first_completed_ = nullptr;
  Operation* last_completed_ = nullptr;
  // Order of memory: this flag is a hint, and changes only under the mutex. The receiver's mutex puts the posting of an
  // operation before its copy. The owner's mutex puts the copy before take_completed(). arm() looks under the mutex, so
  // no sleeper misses a completion.
  std::atomic<bool> any_completed_ = false;  ///< spares an idle progress() the mutex
  bool armed_ = false;
  bool signalled_ = false;
  Fd event_fd_;
};

}  // namespace gossamer::inproc
