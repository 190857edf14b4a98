#include "tools/simulate/scheduler.hpp"

#include <algorithm>
#include <utility>

#include "base/deadline.hpp"
#include "base/error.hpp"
#include "lib/api/guard.hpp"

namespace gossamer::simulation {
namespace {

constexpr auto kWatchInterval = std::chrono::milliseconds(100);
// The library takes the clock's zero for a time long ago.
constexpr std::chrono::steady_clock::time_point kStart(std::chrono::hours(1000));

constexpr auto kIsLater = [](const auto& a, const auto& b) {
  return a.time != b.time ? a.time > b.time : a.number > b.number;
};

}  // namespace

Scheduler::Scheduler(const Cluster& cluster) : cluster_(cluster), runners_(static_cast<std::size_t>(cluster.ranks)) {}

void Scheduler::run(FunctionRef<void(int)> program, FunctionRef<void()> watch) {
  int ended = 0;
  for (int rank = 0; rank < cluster_.ranks; ++rank) {
    runner(rank).fiber = std::make_unique<Fiber>([&ended, program, rank] {
      program(rank);
      ++ended;
    });
    ready_.push_back(rank);
  }
  auto watched = std::chrono::steady_clock::now();
  while (ended < cluster_.ranks) {
    // Events come first, so that a rank handles all messages of an instant in one turn.
    if (!events_.empty() && (ready_.empty() || events_.front().time <= seconds_)) {
      let_next_event_happen();
      continue;
    }
    if (ready_.empty()) fail(Status::internal, "simulated ranks wait, and nothing is left to happen");
    let_next_rank_run();
    if (watch && std::chrono::steady_clock::now() - watched > kWatchInterval) {
      watch();
      watched = std::chrono::steady_clock::now();
    }
  }
}

void Scheduler::at(double time, std::function<void()> event) {
  events_.push_back({time, planned_++, std::move(event)});
  std::push_heap(events_.begin(), events_.end(), kIsLater);
}

void Scheduler::let_next_event_happen() {
  std::pop_heap(events_.begin(), events_.end(), kIsLater);
  const Event event = std::move(events_.back());
  events_.pop_back();
  seconds_ = event.time;
  event.happen();
}

void Scheduler::let_next_rank_run() {
  running_ = ready_.front();
  ready_.pop_front();
  Runner& next = runner(running_);
  last_error().swap(next.last_error);
  next.fiber->resume();
  last_error().swap(next.last_error);
  wake_rung_ranks(cluster_.host_of(running_));
}

/// Ranks that share memory wake each other by clearing a flag.
void Scheduler::wake_rung_ranks(int host) {
  const int first = host * cluster_.ranks_per_host;
  for (int rank = first; rank < std::min(first + cluster_.ranks_per_host, cluster_.ranks); ++rank) {
    Runner& sleeper = runner(rank);
    if (sleeper.asleep == nullptr || sleeper.asleep->load(std::memory_order_relaxed)) continue;
    sleeper.asleep = nullptr;
    at(seconds_ + kAssumedWithinHost.latency_seconds, [this, rank] { wake(rank); });
  }
}

void Scheduler::suspend() {
  Runner& own = runner(running_);
  own.is_suspended = true;
  own.fiber->suspend();
}

void Scheduler::suspend_until(double time) {
  at(time, [this, rank = running_] { wake(rank); });
  while (seconds_ < time) suspend();
}

void Scheduler::wake(int rank) {
  if (std::exchange(runner(rank).is_suspended, false)) ready_.push_back(rank);
}

std::chrono::steady_clock::time_point Scheduler::now() const noexcept {
  return kStart + std::chrono::round<Clock::duration>(Seconds(seconds_));
}

void Scheduler::sleep(std::chrono::nanoseconds longest, const std::atomic<bool>& asleep) {
  Runner& own = runner(running_);
  // Messages end most sleeps. So the alarm of an earlier sleep serves again, or alarms would fill the heap.
  if (const double end = seconds_ + Seconds(longest).count(); own.alarm <= seconds_ || own.alarm > end) {
    own.alarm = end;
    at(end, [this, rank = running_] { wake(rank); });
  }
  own.asleep = &asleep;
  suspend();
  own.asleep = nullptr;
}

}  // namespace gossamer::simulation
