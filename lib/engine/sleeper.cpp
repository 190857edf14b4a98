#include "lib/engine/sleeper.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/error.hpp"
#include "base/virtual_time.hpp"

namespace gossamer {
namespace {

/// The first who finds the thread asleep rings.
void ring(int bell, std::atomic<bool>& asleep) noexcept {
  if (!asleep.load(std::memory_order_relaxed) || !asleep.exchange(false) || bell < 0) return;
  static_cast<void>(::write(bell, "", 1));  // a pipe that is full has been rung
}

}  // namespace

Sleeper::Sleeper() {
  if (VirtualTime::active() != nullptr) return;
  if (::pipe2(bell_, O_CLOEXEC | O_NONBLOCK) != 0) fail(Status::system, "pipe2 failed: ", std::strerror(errno));
}

Sleeper::~Sleeper() {
  for (const int end : bell_) {
    if (end >= 0) ::close(end);
  }
}

void Sleeper::end() noexcept {
  asleep_->store(false);
  if (bell_[0] < 0) return;
  std::array<char, 64> rings;
  static_cast<void>(::read(bell_[0], rings.data(), rings.size()));
}

void Sleeper::wake() noexcept {
  std::atomic_thread_fence(std::memory_order_seq_cst);
  ring(bell_[1], *asleep_);
}

/// Opened to read, too: to write to the pipe of a process that has died would end this one.
RemoteSleeper::RemoteSleeper(const OpenFile& bell, std::atomic<bool>& asleep)
    : bell_(bell.descriptor < 0 ? -1 : bell.open(O_RDWR | O_NONBLOCK)), asleep_(&asleep) {}

RemoteSleeper::RemoteSleeper(RemoteSleeper&& other) noexcept
    : bell_(std::exchange(other.bell_, -1)), asleep_(other.asleep_) {}

RemoteSleeper::~RemoteSleeper() {
  if (bell_ >= 0) ::close(bell_);
}

void RemoteSleeper::wake() noexcept {
  ring(bell_, *asleep_);
}

}  // namespace gossamer
