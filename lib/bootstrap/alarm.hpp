#pragma once

#include <sys/eventfd.h>

#include <cerrno>
#include <mutex>
#include <string>

#include "base/error.hpp"
#include "net/socket.hpp"

namespace gossamer {

/// Ends a communicator from outside, also one that is still being made: its FailureDetector then reports a failure.
/// Any thread may use it.
class Alarm {
 public:
  Alarm() : event_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    if (!event_.valid()) fail(Status::system, "cannot create an event descriptor: ", errno_text(errno));
  }

  /// The first reason counts.
  void raise(const std::string& reason) {
    const std::lock_guard lock(mutex_);
    if (!reason_.empty()) return;
    reason_ = reason;
    eventfd_write(event_.get(), 1);
  }
  /// Empty before raise().
  [[nodiscard]] std::string reason() const {
    const std::lock_guard lock(mutex_);
    return reason_;
  }
  /// Readable from raise() on.
  [[nodiscard]] int descriptor() const noexcept { return event_.get(); }

 private:
  Fd event_;
  mutable std::mutex mutex_;
  std::string reason_;
};

}  // namespace gossamer
