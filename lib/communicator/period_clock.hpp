#pragma once

#include <cstdint>
#include <optional>

#include "base/deadline.hpp"
#include "base/mutex.hpp"

namespace gossamer {

/// Under period= this clock ends a rank's local steps when their time is over. A program may mix several tensors in
/// each step, and all of them must exchange in the same step. So the clock is read once for each step, by the tensor
/// that comes first.
class PeriodClock {
 public:
  /// A tensor's place in the program's steps.
  struct Reader {
    std::uint64_t step = 0;  ///< The tensor was last mixed in this step.
  };

  /// Says that an exchange has ended, and that the next local steps begin.
  void restart(Clock::time_point now) noexcept;
  /// Returns nothing while this rank has time for another step. Otherwise returns the share of the steps since the
  /// restart that the rank has made. Each step is allowed `seconds_per_step`, and `steps_left` would follow this step
  /// before the next call is due. The answer stays the same until count().
  std::optional<double> read(const Reader& reader, Clock::time_point now, double seconds_per_step,
                             std::uint64_t steps_left) noexcept;
  /// Says that the tensor is mixed in the step of the last read().
  void count(Reader& reader) noexcept;
  /// Notes that an exchange follows this share of the rank's steps. Returns true once, when the rank has left out
  /// nearly all steps before each of several exchanges in a row.
  bool is_too_short(double share_made) noexcept;

 private:
  Mutex mutex_;
  std::uint64_t step_ GOSSAMER_GUARDED_BY(mutex_) = 0;
  std::optional<double> answer_ GOSSAMER_GUARDED_BY(mutex_);
  std::uint64_t made_ GOSSAMER_GUARDED_BY(mutex_) = 0;  // steps since the restart
  int cuts_ GOSSAMER_GUARDED_BY(mutex_) = 0;            // So many periods in a row were too short.
  std::uint64_t judged_step_ GOSSAMER_GUARDED_BY(mutex_) = 0;
  std::optional<Clock::time_point> start_ GOSSAMER_GUARDED_BY(mutex_);
};

}  // namespace gossamer
