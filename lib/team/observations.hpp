#pragma once

#include <algorithm>
#include <atomic>
#include <utility>

#include "base/deadline.hpp"
#include "base/mutex.hpp"

namespace gossamer {

/// How long a rank had calls under way. Calls that overlap count once. The time begins with the end of the first call,
/// before which ranks may have started at different times.
class TimeInCalls {
 public:
  /// Calls are added in the order of their ends.
  void add(Clock::time_point begun, double seconds) noexcept {
    const double begin = Seconds(begun.time_since_epoch()).count();
    const double end = begin + seconds;
    if (!has_begun_) {
      has_begun_ = true;
      first_end_ = earlier_end_ = begin_ = end_ = end;
    } else if (begin > end_) {
      add_alone(end_ - begin_);
      earlier_end_ = std::exchange(end_, end);
      begin_ = begin;
    } else {
      begin_ = std::max(std::min(begin_, begin), earlier_end_);
      end_ = std::max(end_, end);
    }
  }
  /// For a call that has overlapped no other call.
  void add_alone(double seconds) noexcept {
    if (!has_begun_) return add(Clock::now(), 0);
    seconds_ += seconds;
    longest_ = std::max(longest_, seconds);
  }

  [[nodiscard]] bool has_begun() const noexcept { return has_begun_; }
  [[nodiscard]] double seconds() const noexcept { return seconds_ + end_ - begin_; }
  [[nodiscard]] double longest() const noexcept { return std::max(longest_, end_ - begin_); }
  [[nodiscard]] double elapsed(Clock::time_point now) const noexcept {
    return has_begun_ ? Seconds(now.time_since_epoch()).count() - first_end_ : 0;
  }

 private:
  bool has_begun_ = false;
  double first_end_ = 0;
  double begin_ = 0;  // Calls were under way all the time from begin_ to end_.
  double end_ = 0;
  double earlier_end_ = 0;  // The span before that one has ended then.
  double seconds_ = 0;      // of all earlier spans
  double longest_ = 0;
};

/// An outer step of one fragment. The squares are means over a sample of the elements.
struct OuterFigures {
  double own_square = 0;      ///< of this rank's change
  double mean_square = 0;     ///< of the mean change
  double weights_square = 0;  ///< of the common model; 0 if there has been no outer step
  double least_gain = 0;      ///< The gains are 0 unless the step is adaptive.
  double most_gain = 0;
};

/// What a rank notes for the report, beside the totals of its tensors. The communicator hands this on to its next team.
struct Observations {
  // Only the driving thread uses these two fields.
  TimeInCalls time;
  int lead = 0;  ///< This count rises in each measured call whose values dwarf the other ranks', and otherwise falls.

  // Order of memory: this number publishes no data, and needs no order.
  std::atomic<double> times_larger = 0;  ///< It is 0 unless this rank has warned of its values.

  Mutex mutex;
  OuterFigures outer GOSSAMER_GUARDED_BY(mutex);
};

}  // namespace gossamer
