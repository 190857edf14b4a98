#include "lib/engine/sleeper.hpp"

#include <sys/epoll.h>
#include <sys/eventfd.h>

#include <cerrno>
#include <cstring>

#include "base/error.hpp"
#include "base/virtual_time.hpp"

namespace gossamer {

Sleeper::Sleeper() {
  if (VirtualTime::active() != nullptr) return;
  bell_ = Fd(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  if (!bell_.valid()) fail(Status::system, "eventfd failed: ", std::strerror(errno));
}

/// Each ring is an edge, so that a sleeper need not read its bells.
void Sleeper::add_to(int epoll) const {
  for (const int bell : {bell_.get(), host_bell_}) {
    epoll_event event{.events = EPOLLIN | EPOLLET, .data = {}};
    if (bell >= 0 && epoll_ctl(epoll, EPOLL_CTL_ADD, bell, &event) != 0) {
      fail(Status::system, "epoll_ctl failed: ", std::strerror(errno));
    }
  }
}

void Sleeper::wake() noexcept {
  std::atomic_thread_fence(std::memory_order_seq_cst);
  if (claim(*asleep_) && bell_.valid()) ::eventfd_write(bell_.get(), 1);
}

}  // namespace gossamer
