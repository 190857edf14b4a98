// Which thread drives the engine, and what it does while there is nothing to do.
#include <sched.h>
#include <sys/epoll.h>

#include <algorithm>
#include <array>
#include <utility>

#include "lib/engine/engine.hpp"

namespace gossamer {
namespace {

// Turns without work before the driving thread begins to yield its core, and before it sleeps. Spinning is ruinous
// where ranks share cores, so it is short; a yield costs a third of a microsecond when no other thread wants the core.
// A network is slower than waking up, and polling it takes time from the kernel's work on the packets: where all
// neighbours are on other hosts, the thread sleeps early, and at once where they are far.
constexpr unsigned kSpinTurns = 16;
constexpr unsigned kSpinTurnsOnSharedCore = 2;
constexpr unsigned kYieldTurns = 4000;
constexpr unsigned kRemoteYieldTurns = 64;
// A rank to which the core is yielded gives it back within microseconds. A program that computes keeps it for a time
// slice of some milliseconds, in which hundreds of small messages could have come: beside such a program the thread
// spins longer. Two ranks on one core that both spin longer return to the short spin, since kSpinBesideOthers is less
// than kLongestYieldToARank.
constexpr auto kSpinBesideOthers = std::chrono::microseconds(200);
constexpr auto kShortestYieldToARank = std::chrono::microseconds(2);
constexpr auto kLongestYieldToARank = std::chrono::milliseconds(1);
constexpr auto kLongYield = std::chrono::milliseconds(10);
constexpr auto kShortestCrowd = std::chrono::milliseconds(20);
constexpr auto kLongestCrowd = std::chrono::seconds(1);
constexpr int kSleepMilliseconds = 5;
// The sleep while a handler must poll.
constexpr auto kSleepBetweenPolls = std::chrono::microseconds(20);

}  // namespace

bool Engine::turn() {
  bool busy = start_submitted();
  if (!halted_ && endpoint_.progress()) {
    busy = true;
    silent_ = false;
  }
  busy |= call_handlers();
  busy |= resume_ready();
  busy |= publish_finished();
  return busy;
}

bool Engine::call_handlers() {
  bool busy = false;
  for (std::size_t i = 0; i < handlers_.size() && !has_failed_.load(std::memory_order_relaxed); ++i)
    busy |= handlers_[i]->on_progress();
  return busy;
}

template <typename Predicate>
void Engine::drive(Predicate&& finished) {
  Idleness idleness;
  unsigned busy_turns = 0;
  while (!finished()) {
    if (turn()) {
      idleness = {};
      if (++busy_turns % 16 == 0) check_peers(Clock::now());
    } else {
      idle(idleness);
    }
  }
}

void Engine::idle(Idleness& idleness) {
  if (!options_.shares_host && schedule_.is_far()) {
    check_peers(Clock::now());
    if (ready_first_ == nullptr) sleep();
    return;
  }
  const unsigned spins = options_.has_core ? kSpinTurns : kSpinTurnsOnSharedCore;
  if (++idleness.turns < spins) return;
  const Clock::time_point now = Clock::now();
  check_peers(now);
  if (idleness.turns == spins) idleness.since = now;
  // The progress thread never spins longer: the program that computes on its core may be this rank's own.
  if (callers_waiting_.load() && now - idleness.since < longer_spin_) return;
  // After a long yield, programs that compute are on these cores. The scheduler then serves a thread that yields later
  // than one that sleeps (Linux 6.18, 8 busy processes on 2 cores: 4000 yields took 26 s, waking up from epoll 10 ms).
  // But perhaps it was a rank that had something else to do once: so the thread sleeps for a short time first, and each
  // time for twice as long.
  if (std::exchange(idleness.yielded_long, false)) {
    if (now > crowded_until_ + kLongestCrowd) crowded_for_ = {};
    crowded_for_ = std::clamp<Clock::duration>(2 * crowded_for_, kShortestCrowd, kLongestCrowd);
    crowded_until_ = now + crowded_for_;
  }
  const unsigned yields = options_.shares_host ? kYieldTurns : kRemoteYieldTurns;
  if (now < crowded_until_ || idleness.turns > yields) return sleep();
  sched_yield();
  const Clock::duration away = Clock::now() - now;
  idleness.yielded_long = away > kLongYield;
  if (away > kLongestYieldToARank && options_.shares_host && options_.has_core) {
    longer_spin_ = kSpinBesideOthers;
  } else if (away > kShortestYieldToARank) {
    longer_spin_ = {};
  }
}

void Engine::sleep() {
  options_.sleeper->begin();
  if (!any_submitted_.load() && !call_handlers() && (halted_ || endpoint_.arm())) {
    std::array<epoll_event, 4> events;
    const bool polls = std::ranges::any_of(handlers_, &ProgressHandler::must_poll);
    if (polls) std::this_thread::sleep_for(kSleepBetweenPolls);
    epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), polls ? 0 : kSleepMilliseconds);
  }
  options_.sleeper->end();
}

// ---- Who drives ----------------------------------------------------------------------------------------------------

void Engine::wait(Job& job) {
  if (job.done.load(std::memory_order_acquire)) return;
  std::unique_lock lock(mutex_);
  ++callers_;
  callers_waiting_.store(true);
  while (!job.done.load(std::memory_order_acquire)) {
    if (is_driven_) {
      options_.sleeper->wake();  // the progress thread stops driving when a caller can
      driver_left_.wait(lock);
      continue;
    }
    is_driven_ = true;
    lock.unlock();
    drive([&job] { return job.done.load(std::memory_order_acquire); });
    lock.lock();
    is_driven_ = false;
    driver_left_.notify_all();
  }
  --callers_;
  callers_waiting_.store(callers_ > 0);
  const bool more = callers_ == 0 && active_jobs_.load() > 0;
  lock.unlock();
  if (more) work_available_.notify_one();
}

bool Engine::try_to_drive() {
  std::lock_guard lock(mutex_);
  return !std::exchange(is_driven_, true);
}

void Engine::stop_driving() {
  std::lock_guard lock(mutex_);
  is_driven_ = false;
  driver_left_.notify_all();
  work_available_.notify_one();  // for jobs submitted meanwhile
}

void Engine::progress() {
  if (!try_to_drive()) return;
  turn();
  check_peers(Clock::now());
  stop_driving();
}

void Engine::poll_failures() {
  if (lifelines_ == nullptr || !try_to_drive()) return;
  read_lifelines();
  stop_driving();
}

void Engine::hold() {
  active_jobs_.fetch_add(1);
  const std::lock_guard lock(mutex_);
  if (callers_ == 0 && !is_driven_) work_available_.notify_one();
}

void Engine::release() noexcept {
  active_jobs_.fetch_sub(1);
}

void Engine::linger(double seconds, const std::function<bool()>& finished) {
  const Deadline deadline = Deadline::in(seconds);
  {
    std::unique_lock lock(mutex_);
    ++callers_;
    driver_left_.wait(lock, [this] { return !is_driven_; });
    is_driven_ = true;
  }
  drive([&] { return finished() || has_failed_.load() || deadline.expired(); });
  {
    std::lock_guard lock(mutex_);
    --callers_;
  }
  stop_driving();
}

void Engine::progress_loop() {
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    work_available_.wait(lock,
                         [this] { return stopping_ || (active_jobs_.load() > 0 && !is_driven_ && callers_ == 0); });
    if (stopping_) return;
    is_driven_ = true;
    lock.unlock();
    drive([this] { return active_jobs_.load() == 0 || callers_waiting_.load() || stopping_; });
    lock.lock();
    is_driven_ = false;
    driver_left_.notify_all();
  }
}

}  // namespace gossamer
