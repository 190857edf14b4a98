#pragma once

#include <mutex>
#include <string>

#include "net/event.hpp"

namespace gossamer {

/// Ends a communicator from outside, also one that is still being made: its FailureDetector then reports a failure.
/// Any thread may use it.
class Revocation {
 public:
  /// The first reason counts.
  void revoke(const std::string& reason) {
    const std::lock_guard lock(mutex_);
    if (!reason_.empty()) return;
    reason_ = reason;
    event_.raise();
  }
  /// Empty before revoke().
  [[nodiscard]] std::string reason() const {
    const std::lock_guard lock(mutex_);
    return reason_;
  }
  /// Readable from revoke() on.
  [[nodiscard]] int descriptor() const noexcept { return event_.fd(); }

 private:
  Event event_;
  mutable std::mutex mutex_;
  std::string reason_;
};

}  // namespace gossamer
