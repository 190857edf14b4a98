#include "lib/engine/callers.hpp"

#include <pthread.h>

#include <atomic>
#include <mutex>
#include <utility>
#include <vector>

namespace gossamer {
namespace {

// Order of memory: the number publishes no data.
std::atomic<int> living_callers{0};
thread_local bool is_caller = false;

struct Caller {
  Caller() noexcept { ++living_callers; }
  ~Caller() { --living_callers; }
  Caller(Caller&&) = delete;
};

struct RanksOfProcess {
  std::mutex mutex;
  std::vector<const BlockedCallers*> all;
};

/// The object is never freed, since programs may end their communicators while static objects are being destroyed.
RanksOfProcess& ranks_of_process() {
  static RanksOfProcess& ranks = *new RanksOfProcess;
  return ranks;
}

/// A child has only the thread that has forked, and none of its parent's ranks.
[[gnu::constructor]] void mind_forks() {
  const auto in_child = [] {
    living_callers = is_caller ? 1 : 0;
    ranks_of_process().all.clear();
    ranks_of_process().mutex.unlock();
  };
  pthread_atfork([] { ranks_of_process().mutex.lock(); }, [] { ranks_of_process().mutex.unlock(); }, in_child);
}

}  // namespace

void note_caller() noexcept {
  if (std::exchange(is_caller, true)) return;
  thread_local const Caller kThisThread;
}

BlockedCallers::BlockedCallers(std::uint64_t communicator, std::function<int()> count)
    : communicator_(communicator), count_(std::move(count)) {
  const std::lock_guard lock(ranks_of_process().mutex);
  ranks_of_process().all.push_back(this);
}

BlockedCallers::~BlockedCallers() {
  const std::lock_guard lock(ranks_of_process().mutex);
  std::erase(ranks_of_process().all, this);
}

bool BlockedCallers::are_all() const {
  const std::lock_guard lock(ranks_of_process().mutex);
  int blocked = 0;
  for (const BlockedCallers* const each : ranks_of_process().all) {
    if (each->communicator_ == communicator_) blocked += each->count_();
  }
  return blocked > 0 && blocked >= living_callers;
}

}  // namespace gossamer
