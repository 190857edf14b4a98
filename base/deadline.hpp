#pragma once

#include <chrono>
#include <ctime>

#include "base/virtual_time.hpp"

namespace gossamer {

/// The system's steady clock, or the time of simulated ranks.
struct Clock {
  using duration = std::chrono::steady_clock::duration;
  using time_point = std::chrono::steady_clock::time_point;

  static time_point now() noexcept {
    const VirtualTime* const simulated = VirtualTime::active();
    return simulated != nullptr ? simulated->now() : std::chrono::steady_clock::now();
  }
};
using Seconds = std::chrono::duration<double>;

inline double seconds_since(Clock::time_point start) noexcept {
  return Seconds(Clock::now() - start).count();
}

/// Of this thread's processor time: other programs on the machine do not count.
inline double processor_seconds() noexcept {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) + 1e-9 * static_cast<double>(now.tv_nsec);
}

/// A point in time after which waiting is over.
class Deadline {
 public:
  static Deadline in(double seconds) noexcept {
    return Deadline(Clock::now() + std::chrono::duration_cast<Clock::duration>(Seconds(seconds)));
  }
  [[nodiscard]] bool expired() const noexcept { return Clock::now() >= when_; }
  [[nodiscard]] double remaining_seconds() const noexcept { return Seconds(when_ - Clock::now()).count(); }

 private:
  explicit Deadline(Clock::time_point when) noexcept : when_(when) {}
  Clock::time_point when_;
};

}  // namespace gossamer
