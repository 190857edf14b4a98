#include "lib/host/host_bell.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "base/error.hpp"
#include "base/virtual_time.hpp"

namespace gossamer {

HostBell::HostBell() {
  if (VirtualTime::active() != nullptr) return;
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC | O_NONBLOCK) != 0) fail(Status::system, "pipe2 failed: ", std::strerror(errno));
  reading_ = Fd(ends[0]);
  writing_ = Fd(ends[1]);
}

HostBell::HostBell(const OpenFile& file) : reading_(file.descriptor < 0 ? Fd() : file.open(O_RDWR | O_NONBLOCK)) {}

/// The pipe is emptied first, since some kernels report an edge only for a write to an empty pipe. It is not emptied
/// afterwards, since epoll drops the edge of a pipe that is empty again.
void HostBell::ring() const noexcept {
  if (!reading_.valid()) return;
  std::array<char, 64> rings;
  static_cast<void>(::read(reading_.get(), rings.data(), rings.size()));
  static_cast<void>(::write(writing_.valid() ? writing_.get() : reading_.get(), "", 1));
}

}  // namespace gossamer
