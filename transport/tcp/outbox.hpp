#pragma once

#include <array>

#include "transport/tcp/operation.hpp"

namespace gossamer::tcp {

/// A part of a message, which one stream writes whole.
struct Segment {
  Head head;
  Send* send = nullptr;
};

/// The sends to one peer, in the order in which they were posted. Streams take segments of them.
class Outbox {
 public:
  explicit Outbox(int peer) : peer_(peer) {}

  Send& post(std::uint64_t tag, Bytes data, Bytes tail, Transfer& transfer);
  /// The next segment, with at most `most` bytes of a message. False when all are taken.
  bool take(Segment& segment, std::size_t most) noexcept;
  /// The system has taken all of a segment.
  void wrote(const Segment& segment) noexcept;
  /// Whether sends are left whose bytes the system has not taken.
  [[nodiscard]] bool empty() const noexcept { return first_ == nullptr; }

  /// Does not read the send's buffer again: a message that is partly sent goes on from a copy. False if there is no
  /// memory for it; the connection is then of no use.
  bool abandon(Send& send) noexcept;
  void fail_all(Status status) noexcept;
  /// The transfers may be freed, but not the buffers.
  void forget_transfers() noexcept;

 private:
  void finish(Send& send, Status status) noexcept;

  int peer_;
  FreeList<Send> pool_;
  Send* first_ = nullptr;
  Send* last_ = nullptr;
  Send* next_ = nullptr;  ///< the first of which bytes are left to take
  std::uint64_t messages_ = 0;
  /// The last message of each tag; tags may share a place, which costs nothing but a wait for each other's order.
  std::array<std::uint64_t, 256> last_of_tag_{};
};

}  // namespace gossamer::tcp
