#pragma once

#include <sys/eventfd.h>

#include <cerrno>

#include "base/error.hpp"
#include "net/socket.hpp"

namespace gossamer {

/// A descriptor by which one thread wakes another. The descriptor is readable from raise() until clear().
class Event {
 public:
  /// Throws `system`.
  Event() : descriptor_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    if (!descriptor_.valid()) fail(Status::system, "cannot create an event descriptor: ", errno_text(errno));
  }

  void raise() const noexcept { eventfd_write(fd(), 1); }
  void clear() const noexcept {
    eventfd_t count = 0;
    eventfd_read(fd(), &count);
  }
  [[nodiscard]] int fd() const noexcept { return descriptor_.get(); }

 private:
  Fd descriptor_;
};

}  // namespace gossamer
