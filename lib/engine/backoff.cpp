#include "lib/engine/backoff.hpp"

#include <algorithm>
#include <utility>

namespace gossamer {
namespace {

// After so many turns without work the thread sleeps. A yield costs a third of a microsecond when no other thread wants
// the core. A network is slower than waking up, and polling it takes time from the kernel's work on the packets. So
// where all neighbours are on other hosts, the thread sleeps early.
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
// Ranks that share a core also keep it for time slices, but each of them works about as long. A thread that loses a
// slice in so many waits in a row, and works for less than a quarter of that time, has other programs beside it.
constexpr unsigned kMostLostSlices = 4;
constexpr auto kShortestCrowd = std::chrono::milliseconds(20);
constexpr auto kLongestCrowd = std::chrono::seconds(1);

}  // namespace

Backoff::Action Backoff::choose(Clock::time_point now, bool sleeps_at_once, bool is_of_program) noexcept {
  if (wait_.since == Clock::time_point()) {
    wait_.since = now;
    worked_ += now - last_idle_;
  }
  last_idle_ = now;
  if (sleeps_at_once) return Action::sleep;
  // The progress thread never spins longer: the program that computes on its core may be this rank's own.
  if (is_of_program && waited(now) < longer_spin_) return Action::spin;
  if (std::exchange(wait_.yielded_long, false)) note_crowd(now);
  const unsigned yields = shares_host_ ? kYieldTurns : kRemoteYieldTurns;
  return now < crowded_until_ || wait_.turns > yields ? Action::sleep : Action::yield;
}

void Backoff::note_yield(Clock::duration away) noexcept {
  last_idle_ += away;
  yields_to_a_rank_ = away > kShortestYieldToARank && away <= kLongestYieldToARank;
  wait_.yielded_long = away > kLongYield;
  if (away > kLongestYieldToARank && !std::exchange(wait_.lost_slice, true)) {
    lost_slices_ = 4 * std::exchange(worked_, {}) < away ? lost_slices_ + 1 : 0;
    if (lost_slices_ >= kMostLostSlices) note_crowd(last_idle_);
  }
  if (away > kLongestYieldToARank && shares_host_ && has_core_) {
    longer_spin_ = kSpinBesideOthers;
  } else if (away > kShortestYieldToARank) {
    longer_spin_ = {};
  }
}

/// Programs that compute are on these cores. The scheduler then serves a thread that yields later than one that sleeps
/// (Linux 6.18, 8 busy processes on 2 cores: 4000 yields took 26 s, waking up from epoll 10 ms). But perhaps it was a
/// rank that had something else to do once: so the thread sleeps for a short time first, and each time for twice as
/// long.
void Backoff::note_crowd(Clock::time_point now) noexcept {
  if (now > crowded_until_ + kLongestCrowd) crowded_for_ = {};
  crowded_for_ = std::clamp<Clock::duration>(2 * crowded_for_, kShortestCrowd, kLongestCrowd);
  crowded_until_ = now + crowded_for_;
}

}  // namespace gossamer
