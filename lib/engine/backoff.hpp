#pragma once

#include "base/deadline.hpp"

namespace gossamer {

/// Chooses whether a driving thread without work spins, yields its core or sleeps. It has no threads or clocks.
class Backoff {
 public:
  enum class Action { spin, yield, sleep };

  /// Engine::Options describes the arguments.
  Backoff(bool shares_host, bool has_core) noexcept : shares_host_(shares_host), has_core_(has_core) {}

  /// The thread has work again, or begins to drive.
  void reset() noexcept { wait_ = {}; }
  /// Counts a turn without work. Returns whether the thread spins on without a look at the clock. If not, choose() is
  /// due.
  [[nodiscard]] bool spins(bool sleeps_at_once) noexcept {
    return ++wait_.turns < (has_core_ && !yields_to_a_rank_ ? kSpinTurns : kSpinTurnsOnSharedCore) && !sleeps_at_once;
  }
  /// `is_of_program`: the thread is not the progress thread.
  [[nodiscard]] Action choose(Clock::time_point now, bool sleeps_at_once, bool is_of_program) noexcept;
  /// The yield that choose() has asked for has taken so long.
  void note_yield(Clock::duration away) noexcept;
  [[nodiscard]] Clock::duration waited(Clock::time_point now) const noexcept { return now - wait_.since; }

 private:
  // Spinning is ruinous where ranks share cores, so it is short.
  static constexpr unsigned kSpinTurns = 16;
  static constexpr unsigned kSpinTurnsOnSharedCore = 1;

  /// This says how long the thread has had nothing to do.
  struct Idleness {
    unsigned turns = 0;
    Clock::time_point since{};  // The short spin ended then. Until then this is the clock's epoch.
    bool yielded_long = false;  // The turn before had a long yield.
    bool lost_slice = false;    // Some yield of this wait has taken a time slice.
  };

  void note_crowd(Clock::time_point now) noexcept;

  bool shares_host_;
  bool has_core_;
  Idleness wait_;
  Clock::duration longer_spin_{};      // The thread spins for so long before it yields its core.
  bool yields_to_a_rank_ = false;      // The last yield has shown a rank on this core, as of another container.
  Clock::time_point crowded_until_{};  // Until then yielding takes too long, and the thread sleeps instead.
  Clock::duration crowded_for_{};      // This time from a long yield to crowded_until_ doubles each time.
  Clock::time_point last_idle_{};      // The thread had nothing to do at this time.
  Clock::duration worked_{};           // The thread has worked for so long since it last lost a time slice.
  unsigned lost_slices_ = 0;           // So many time slices in a row were much longer than the work before them.
};

}  // namespace gossamer
