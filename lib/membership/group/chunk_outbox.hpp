#pragma once

#include <deque>
#include <memory>

#include "lib/membership/group/messages.hpp"

namespace gossamer::group {

/// A chunk in its envelope. Packing copies all bytes, so it must not hold up the listener's thread.
struct PackedChunk {
  TransferId transfer;
  std::uint64_t step;
  std::shared_ptr<const Blob> envelope;

  [[nodiscard]] bool is_of_state() const noexcept { return step == transfer.step; }
};

/// A member's chunks for one newcomer. Results wait until the newcomer has the whole state. Otherwise they would take
/// the newcomer's link from the members that are still sending their part of the state.
class ChunkOutbox {
 public:
  /// A chunk of the state begins a transfer, and makes all earlier chunks void. Results of other transfers are dropped.
  void add(const PackedChunk& chunk) {
    if (chunk.is_of_state()) {
      transfer_ = chunk.transfer;
      unsent_.clear();
    }
    if (chunk.transfer == transfer_) unsent_.push_back(chunk);
  }
  /// Returns the next envelope that is due after the newcomer's last request, or null.
  [[nodiscard]] std::shared_ptr<const Blob> take_due(const JoinRequest& request) noexcept {
    if (unsent_.empty() || (!unsent_.front().is_of_state() && request.step < transfer_.step)) return nullptr;
    std::shared_ptr<const Blob> envelope = std::move(unsent_.front().envelope);
    unsent_.pop_front();
    return envelope;
  }

 private:
  TransferId transfer_;
  std::deque<PackedChunk> unsent_;
};

}  // namespace gossamer::group
