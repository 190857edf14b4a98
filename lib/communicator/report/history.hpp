#pragma once

#include <atomic>
#include <cstdint>
#include <optional>

#include "base/deadline.hpp"
#include "base/mutex.hpp"
#include "lib/communicator/report/reading.hpp"

namespace gossamer {

/// Keeps a rank's readings from some of its steps, so that the report can describe the recent stretch of the job. That
/// stretch is about the last quarter of the time with the present members, or the last minute if that is shorter. It
/// has at least ten rounds, if there have been so many. A round ends with a step that has exchanged something. For any
/// thread. Allocates nothing.
class History {
 public:
  struct Stretch {
    Reading growth;
    double rounds = 0;
    double longest_wait = 0;  ///< of one round
  };

  /// Whether note() should follow a call in this step. A reading in each step would slow short steps down.
  [[nodiscard]] bool is_due(std::uint64_t step) const noexcept {
    return step > steps_.load(std::memory_order_relaxed) && Clock::now() >= due_.load(std::memory_order_relaxed);
  }
  /// Takes the reading of a step. Steps may be left out.
  void note(const Reading& now) noexcept;
  /// The members have changed, so the recent stretch begins anew.
  void restart() noexcept;

  /// The growth since the first step. Before its first call has ended, a rank may wait for other ranks to start.
  [[nodiscard]] Reading since_first(const Reading& now) const noexcept;
  /// The stretch ends with the last round, since a program may do other things before it asks for the report.
  [[nodiscard]] Stretch recent() const noexcept;

 private:
  struct Mark {
    Reading reading;
    double rounds = 0;
    double longest_wait = 0;  // of the rounds up to the next mark
  };

  void end_round(const Reading& now) noexcept GOSSAMER_REQUIRES(mutex_);

  // Order of memory: these two values only spare readings, and need no order. The mutex guards their stores.
  std::atomic<std::uint64_t> steps_ = 0;  // of the last note()
  std::atomic<Clock::time_point> due_{Clock::time_point::min()};
  mutable Mutex mutex_;
  std::optional<Reading> first_ GOSSAMER_GUARDED_BY(mutex_);
  Mark last_round_ GOSSAMER_GUARDED_BY(mutex_);
  double restarted_ GOSSAMER_GUARDED_BY(mutex_) = 0;          // The first round with these members has ended then.
  std::array<Mark, 16> marks_ GOSSAMER_GUARDED_BY(mutex_){};  // The stretch begins at the first mark.
  std::size_t count_ GOSSAMER_GUARDED_BY(mutex_) = 0;
};

}  // namespace gossamer
