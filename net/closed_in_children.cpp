#include "net/closed_in_children.hpp"

#include <pthread.h>
#include <unistd.h>

#include <mutex>
#include <vector>

#include "base/error.hpp"

namespace gossamer {
namespace {

std::mutex mutex;  // guards `descriptors`
std::vector<int> descriptors;

void close_all() noexcept {
  for (const int descriptor : descriptors) ::close(descriptor);
  descriptors.clear();
  mutex.unlock();
}

}  // namespace

ClosedInChildren::ClosedInChildren(int descriptor) : descriptor_(descriptor) {
  static const int registered = pthread_atfork([] { mutex.lock(); }, [] { mutex.unlock(); }, close_all);
  if (registered != 0) fail(Status::memory, "no memory for a handler of fork()");
  const std::lock_guard lock(mutex);
  descriptors.push_back(descriptor);
}

ClosedInChildren::~ClosedInChildren() {
  const std::lock_guard lock(mutex);
  std::erase(descriptors, descriptor_);
}

}  // namespace gossamer
