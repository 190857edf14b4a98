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
  reading_ = ends[0];
  writing_ = ends[1];
}

HostBell::HostBell(const OpenFile& file)
    : reading_(file.descriptor < 0 ? -1 : file.open(O_RDWR | O_NONBLOCK)), writing_(reading_) {}

HostBell::~HostBell() {
  if (reading_ >= 0) ::close(reading_);
  if (writing_ != reading_) ::close(writing_);
}

/// The pipe is emptied first, since some kernels report an edge only for a write to an empty pipe. It is not emptied
/// afterwards, since epoll drops the edge of a pipe that is empty again.
void HostBell::ring() const noexcept {
  if (reading_ < 0) return;
  std::array<char, 64> rings;
  static_cast<void>(::read(reading_, rings.data(), rings.size()));
  static_cast<void>(::write(writing_, "", 1));
}

}  // namespace gossamer
