#pragma once

#include <atomic>
#include <chrono>

namespace gossamer {

/// The time of simulated ranks, which take turns in one thread. While an object of this class exists, Clock reads its
/// time, and engines sleep by it and open no descriptors. No other thread may use the library meanwhile.
class VirtualTime {
 public:
  VirtualTime(VirtualTime&&) = delete;

  /// Null unless ranks are simulated.
  [[nodiscard]] static VirtualTime* active() noexcept { return instance.load(std::memory_order_relaxed); }

  [[nodiscard]] virtual std::chrono::steady_clock::time_point now() const noexcept = 0;
  /// Lets the other ranks run. Returns when a transfer of the running rank has ended, when a rank of its host has
  /// cleared `asleep`, or after `longest` at the latest.
  virtual void sleep(std::chrono::nanoseconds longest, const std::atomic<bool>& asleep) = 0;

 protected:
  VirtualTime() noexcept { instance = this; }
  virtual ~VirtualTime() { instance = nullptr; }

 private:
  // Order of memory: the load is relaxed, since only the thread that sets the pointer uses the library meanwhile.
  static inline std::atomic<VirtualTime*> instance{nullptr};
};

}  // namespace gossamer
