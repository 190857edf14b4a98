#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <utility>

#include "base/deadline.hpp"

namespace gossamer {

/// What a thread of the program does again and again while it waits in the library: it lets the program's MPI make
/// progress. The rank that is awaited may first need a message which the program has started.
class IdleHook {
 public:
  /// A shorter wait never calls the hook. A longer wait calls it about so often.
  static constexpr std::chrono::microseconds kInterval{200};

  IdleHook() = default;
  /// `poll` is thread-safe, and neither blocks nor throws.
  explicit IdleHook(std::function<void()> poll) noexcept : poll_(std::move(poll)) {}

  explicit operator bool() const noexcept { return static_cast<bool>(poll_); }
  void operator()() const noexcept {
    if (poll_) poll_();
  }

  /// Like changed.wait(lock), and it may also return without a notification. The hook runs without the lock.
  void wait(std::condition_variable& changed, std::unique_lock<std::mutex>& lock) const {
    if (!poll_) return changed.wait(lock);
    if (changed.wait_for(lock, kInterval) == std::cv_status::timeout) poll_without(lock);
  }
  /// Like changed.wait_for(lock, time, is_over).
  template <typename Predicate>
  bool wait_for(std::condition_variable& changed, std::unique_lock<std::mutex>& lock, Seconds time,
                const Predicate& is_over) const {
    if (!poll_) return changed.wait_for(lock, time, is_over);
    for (const Deadline deadline = Deadline::in(time.count()); !is_over(); wait(changed, lock)) {
      if (deadline.expired()) return false;
    }
    return true;
  }

 private:
  void poll_without(std::unique_lock<std::mutex>& lock) const {
    lock.unlock();
    poll_();
    lock.lock();
  }

  std::function<void()> poll_;
};

}  // namespace gossamer
