#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "base/virtual_time.hpp"
#include "tools/simulate/cluster.hpp"
#include "tools/simulate/fiber.hpp"

namespace gossamer::simulation {

/// Runs ranks and events in the order of virtual time, in the calling thread. No virtual time passes while a rank runs.
/// Events of the same time happen in the order in which they were planned, so every run is like the last run.
class Scheduler final : public VirtualTime {
 public:
  explicit Scheduler(const Cluster& cluster);

  /// Returns when program(rank), which must not throw, has ended on all ranks. Calls `watch` about ten times in a real
  /// second, unless it is empty. If `watch` throws, the ranks never end.
  void run(FunctionRef<void(int rank)> program, FunctionRef<void()> watch);

  /// The virtual time since the start.
  [[nodiscard]] double seconds() const noexcept { return seconds_; }
  /// Plans an event. `time` must not be before seconds().
  void at(double time, std::function<void()> event);
  /// Lets the other ranks run until somebody wakes the running rank, for whatever reason.
  void suspend();
  /// Lets the other ranks run until that time.
  void suspend_until(double time);
  /// Does nothing unless the rank is suspended.
  void wake(int rank);

  [[nodiscard]] std::chrono::steady_clock::time_point now() const noexcept override;
  void sleep(std::chrono::nanoseconds longest, const std::atomic<bool>& asleep) override;

 private:
  struct Event {
    double time;
    std::uint64_t number;
    std::function<void()> happen;
  };
  struct Runner {
    std::unique_ptr<Fiber> fiber;
    bool is_suspended = false;
    double alarm = 0;                           // An event wakes the rank then.
    const std::atomic<bool>* asleep = nullptr;  // Not null while the rank's engine sleeps.
    std::string last_error;                     // goss_last_error() keeps one text for each thread.
  };

  Runner& runner(int rank) noexcept { return runners_[static_cast<std::size_t>(rank)]; }
  void let_next_event_happen();
  void let_next_rank_run();
  void wake_rung_ranks(int host);

  Cluster cluster_;
  std::vector<Runner> runners_;
  std::deque<int> ready_;
  int running_ = -1;
  std::vector<Event> events_;  // A heap, with the next event in front.
  std::uint64_t planned_ = 0;
  double seconds_ = 0;
};

}  // namespace gossamer::simulation
