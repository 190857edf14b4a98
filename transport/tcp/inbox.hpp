#pragma once

#include <deque>
#include <vector>

#include "transport/match_table.hpp"
#include "transport/tcp/operation.hpp"

namespace gossamer::tcp {

/// The receives from one peer, and its messages. Segments of a message may come by several streams, and so may messages
/// in another order than they were sent: those that perhaps have equal tags are matched in order all the same.
class Inbox {
 public:
  explicit Inbox(int peer) : peer_(peer) {}

  void post(std::uint64_t tag, MutableBytes buffer, Transfer& transfer);
  /// The message of which a segment begins. Valid until arrived() has been called for that segment. Throws `corrupt`
  /// for a head that no rank sends, and `memory` if the messages without receives would exceed spare_memory().
  Message& begin_segment(const Head& head);
  void arrived(Message& message, std::size_t length) noexcept;
  /// Bytes of a segment have come.
  void count(std::size_t bytes) noexcept { received_.bytes += bytes; }
  [[nodiscard]] Received received() const noexcept {
    return {received_.bytes, received_.messages, !arriving_.empty() || !matched_beyond_.empty()};
  }
  [[nodiscard]] bool has_receives() const noexcept { return pending_ > 0; }
  /// Whether so many bytes wait for their receives that the peer should wait, too. Never while a receive is pending:
  /// its message may be behind the others.
  [[nodiscard]] bool is_full() const noexcept { return waiting_bytes_ > kEnoughWaiting && pending_ == 0; }

  /// Does not write to the receive's buffer again.
  void abandon(Receive& receive) noexcept;
  /// Messages that have arrived whole stay, for later receives.
  void fail_all(Status status) noexcept;
  /// Abandons all receives, and from now on all messages.
  void close() noexcept;

 private:
  static constexpr std::size_t kEnoughWaiting = std::size_t{64} << 20;
  static constexpr std::size_t kBookkeeping = 256;  ///< bytes for each message that waits, at most

  Message& new_message(const Head& head);
  [[nodiscard]] bool is_matched(std::uint64_t number) const noexcept;
  void match(Message& message);
  void match_early_ones();
  void keep(Message& message);
  void join(Message& message, Receive& receive) noexcept;
  void drop(Message& message) noexcept;
  void finish(Receive& receive, Status status, std::size_t bytes) noexcept;
  void recycle(Message& message) noexcept;

  int peer_;
  bool closed_ = false;
  FreeList<Receive> receives_;
  FreeList<Message> messages_;
  MatchTable<Receive> posted_;
  MatchTable<Message> unexpected_;
  std::vector<Message*> arriving_;  ///< some of whose bytes are still to come
  std::vector<Message*> early_;     ///< that came before a message that may have to be matched before
  std::uint64_t matched_ = 0;       ///< all messages up to this one have been matched, or wait for their receives
  std::deque<bool> matched_beyond_;
  std::size_t pending_ = 0;
  std::size_t waiting_bytes_ = 0;  ///< of the messages that wait, with their bookkeeping
  Received received_;
};

}  // namespace gossamer::tcp
