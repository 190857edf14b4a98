#include "net/fork.hpp"

#include <pthread.h>
#include <unistd.h>

#include <mutex>
#include <vector>

#include "base/error.hpp"

namespace gossamer {
namespace {

// A notice may wait for a thread that makes a ClosedInChildren. So a fork locks the mutexes in this order.
std::mutex notices_mutex;
std::vector<const ForkNotice::Notice*> notices;
std::mutex descriptors_mutex;
std::vector<int> descriptors;
unsigned forks = 0;  // So many lie between the first process and this one. The number changes only in a new child.

void before_fork() noexcept {
  notices_mutex.lock();
  for (const ForkNotice::Notice* const notice : notices) (*notice)(true);
  descriptors_mutex.lock();
}

void after_fork_in_parent() noexcept {
  descriptors_mutex.unlock();
  for (const ForkNotice::Notice* const notice : notices) (*notice)(false);
  notices_mutex.unlock();
}

void after_fork_in_child() noexcept {
  for (const int descriptor : descriptors) ::close(descriptor);
  descriptors.clear();
  notices.clear();
  ++forks;
  descriptors_mutex.unlock();
  notices_mutex.unlock();
}

void watch_forks() {
  static const int registered = pthread_atfork(before_fork, after_fork_in_parent, after_fork_in_child);
  if (registered != 0) fail(Status::memory, "no memory for a handler of fork()");
}

}  // namespace

ForkGuard::ForkGuard() : forks_(forks) {
  watch_forks();
}

bool ForkGuard::in_child() const noexcept {
  return forks != forks_;
}

ClosedInChildren::ClosedInChildren(int descriptor) : descriptor_(descriptor) {
  watch_forks();
  const std::lock_guard lock(descriptors_mutex);
  descriptors.push_back(descriptor);
}

ClosedInChildren::~ClosedInChildren() {
  const std::lock_guard lock(descriptors_mutex);
  std::erase(descriptors, descriptor_);
}

ForkNotice::ForkNotice(Notice notice) : notice_(std::move(notice)) {
  watch_forks();
  const std::lock_guard lock(notices_mutex);
  notices.push_back(&notice_);
}

ForkNotice::~ForkNotice() {
  const std::lock_guard lock(notices_mutex);
  std::erase(notices, &notice_);
}

}  // namespace gossamer
