#include "base/descriptors.hpp"

#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <ctime>

namespace gossamer {
namespace {

int write_whole(int fd, std::string_view text) noexcept {
  while (!text.empty()) {
    const ssize_t written = ::write(fd, text.data(), text.size());
    if (written == 0) return EIO;
    if (written < 0 && errno != EINTR) return errno;
    if (written > 0) text.remove_prefix(static_cast<std::size_t>(written));
  }
  return 0;
}

void discard_pending(int signal) noexcept {
  sigset_t only;
  sigemptyset(&only);
  sigaddset(&only, signal);
  const timespec at_once{};
  while (sigtimedwait(&only, nullptr, &at_once) < 0 && errno == EINTR) continue;
}

}  // namespace

/// The kernel sends both signals to the thread that writes. A signal that was pending before is the program's.
int write_without_signals(int fd, std::string_view text) noexcept {
  const int caller_errno = errno;
  sigset_t of_writes;
  sigemptyset(&of_writes);
  sigaddset(&of_writes, SIGPIPE);
  sigaddset(&of_writes, SIGXFSZ);
  sigset_t mask;
  pthread_sigmask(SIG_BLOCK, &of_writes, &mask);
  sigset_t pending;
  sigpending(&pending);
  const int error = write_whole(fd, text);
  if (error == EPIPE && sigismember(&pending, SIGPIPE) == 0) discard_pending(SIGPIPE);
  if (error == EFBIG && sigismember(&pending, SIGXFSZ) == 0) discard_pending(SIGXFSZ);
  pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  errno = caller_errno;
  return error;
}

/// open() takes the lowest free number. Unlike dup2(), it replaces no file that another thread has just opened.
void reserve_standard_descriptors() noexcept {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; ++fd) {
    if (fcntl(fd, F_GETFD) >= 0) continue;
    const int placeholder = ::open("/dev/null", O_PATH | O_CLOEXEC);
    if (placeholder > STDERR_FILENO) ::close(placeholder);
  }
}

}  // namespace gossamer
