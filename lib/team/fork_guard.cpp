#include "lib/team/fork_guard.hpp"

#include <pthread.h>

#include <algorithm>
#include <mutex>
#include <vector>

namespace gossamer {
namespace {

std::mutex mutex;                             // guards `guarded`
std::vector<const FailureDetector*> guarded;  // of this process' communicators
unsigned forks = 0;                           // between the first process and this one; changes only in a new child

void before_fork() noexcept {
  mutex.lock();
}
void in_parent() noexcept {
  mutex.unlock();
}
void in_new_child() noexcept {
  for (const FailureDetector* detector : guarded) {
    if (detector != nullptr) detector->close_copies();
  }
  guarded.clear();
  ++forks;
  mutex.unlock();
}

}  // namespace

ForkGuard::ForkGuard(const FailureDetector* detector) : detector_(detector), forks_(forks) {
  static const int registered = pthread_atfork(before_fork, in_parent, in_new_child);
  if (registered != 0) fail(Status::memory, "no memory for a handler of fork()");
  const std::lock_guard lock(mutex);
  guarded.push_back(detector);
}

ForkGuard::~ForkGuard() {
  const std::lock_guard lock(mutex);
  guarded.erase(std::ranges::find(guarded, detector_));
}

bool ForkGuard::in_child() const noexcept {
  return forks != forks_;
}

}  // namespace gossamer
