#pragma once

#include <atomic>

#include "base/fd.hpp"

namespace gossamer {

/// The sleep of an engine's driving thread. Other threads end it and, where they share memory, other ranks of the host.
class Sleeper {
 public:
  Sleeper();

  /// From now on the other ranks of the host see in `asleep` whether the thread sleeps. To wake the thread they clear
  /// that flag and ring `host_bell`, the descriptor of a HostBell. To be called before add_to().
  void show_in(std::atomic<bool>& asleep, int host_bell) noexcept {
    asleep_ = &asleep;
    host_bell_ = host_bell;
  }
  /// Lets epoll_wait() on this set return when somebody wakes the thread. Throws `system`.
  void add_to(int epoll) const;

  /// For the driving thread: before it looks for the last time whether there is something to do, and afterwards.
  void begin() noexcept {
    asleep_->store(true);
    std::atomic_thread_fence(std::memory_order_seq_cst);  // with those of the threads and ranks that wake it
  }
  void end() noexcept { asleep_->store(false); }
  /// True from begin() on, until somebody wakes the thread.
  [[nodiscard]] const std::atomic<bool>& asleep() const noexcept { return *asleep_; }
  /// For other threads, when they have given the thread something to do.
  void wake() noexcept;

  /// Clears the flag of a sleeper. Returns true to the first who finds it set, who must then ring.
  static bool claim(std::atomic<bool>& asleep) noexcept {
    return asleep.load(std::memory_order_relaxed) && asleep.exchange(false);
  }

 private:
  Fd bell_;  // Simulated ranks have none.
  int host_bell_ = -1;
  // Order of memory: the sleeper sets the flag, has a seq_cst fence, and looks for work. A waker stores the work, has a
  // seq_cst fence, and loads the flag. The thread with the later fence sees the other's store, so the load in claim()
  // may be relaxed. The flag publishes no data.
  std::atomic<bool> own_asleep_{false};
  std::atomic<bool>* asleep_ = &own_asleep_;
};

}  // namespace gossamer
