#pragma once

#include <deque>
#include <memory>

#include "lib/membership/group/messages.hpp"

namespace gossamer::group {

/// A share in its envelope. Packing copies all bytes, so it must not hold up the port's thread.
struct PackedShare {
  TransferId transfer;
  std::uint64_t step;
  std::shared_ptr<const Blob> envelope;

  [[nodiscard]] bool is_of_state() const noexcept { return step == transfer.step; }
};

/// A member's shares for one newcomer. Results wait until the newcomer has the whole state. Otherwise they would take
/// the newcomer's link from the members that are still sending their part of the state.
class ShareOutbox {
 public:
  /// A share of the state begins a transfer, and makes all earlier shares void. Results of other transfers are dropped.
  void add(const PackedShare& share) {
    if (share.is_of_state()) {
      transfer_ = share.transfer;
      unsent_.clear();
    }
    if (share.transfer == transfer_) unsent_.push_back(share);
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
  std::deque<PackedShare> unsent_;
};

}  // namespace gossamer::group
