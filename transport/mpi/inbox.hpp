#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "transport/match_table.hpp"
#include "transport/mpi/packets.hpp"
#include "transport/transport.hpp"

namespace gossamer::mpi {

/// Joins the packets of one peer into messages, and matches these with receives. A message that comes before its
/// receive waits in memory.
class Inbox {
 public:
  explicit Inbox(int peer) : peer_(peer) {}

  /// The transfer is done at once if its message has arrived whole.
  void receive(std::uint64_t tag, MutableBytes buffer, Transfer& transfer);
  /// See PacketHandler::on_packet(). Throws `corrupt` for a piece that continues no message.
  void on_packet(const Head& head, Bytes piece);
  void abandon(const Transfer& transfer) noexcept;
  /// Ends all pending receives. Returns whether there were any.
  bool fail_all(Status status) noexcept;
  /// Whether any receive is pending.
  [[nodiscard]] bool is_waiting() const noexcept {
    return !expected_.is_empty() || (arriving_ != nullptr && arriving_->transfer != nullptr);
  }
  [[nodiscard]] Received received() const noexcept { return received_; }

 private:
  /// A receive, a message, or both once they have met.
  struct Entry {
    int sender = -1;
    std::uint64_t tag = 0;
    Entry* previous = nullptr;
    Entry* next = nullptr;
    Transfer* transfer = nullptr;  // Null before the receive is posted, and after it is abandoned.
    MutableBytes buffer;
    std::size_t length = 0;
    std::size_t arrived = 0;
    bool is_early = false;  // The entry is in early_, and its bytes are in `kept`.
    std::vector<std::byte> kept;

    [[nodiscard]] bool fits() const noexcept { return length <= buffer.size(); }
  };

  Entry& new_entry(std::uint64_t tag);
  void recycle(Entry& entry) noexcept;
  void begin_message(const Head& head);
  void end_message(Status status) noexcept;

  int peer_;
  MatchTable<Entry> expected_;  // These receives wait for their messages.
  MatchTable<Entry> early_;     // These messages wait for their receives.
  Entry* arriving_ = nullptr;   // The next packet continues this message.
  Received received_;
  std::deque<Entry> entries_;
  Entry* unused_ = nullptr;
};

}  // namespace gossamer::mpi
