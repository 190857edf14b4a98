#pragma once

#include <optional>
#include <string>
#include <vector>

#include "lib/engine/flight.hpp"
#include "lib/membership/failure_detector.hpp"

namespace gossamer {

/// Decides when a wait has lasted too long, and which rank is to blame. The time of a wait begins anew with each answer
/// of its peer, and with each report that a long call goes on. Only the driving thread uses this class.
class Timeouts {
 public:
  /// On a network without delay, the ranks may take so long to say which call they are in.
  static constexpr auto kRollCallInterval = std::chrono::milliseconds(500);

  /// `waiting` is the head of the engine's list of waits. `detector` may be null. Both outlive this object.
  Timeouts(int rank, double seconds, FailureDetector* detector, Wait* const& waiting) noexcept
      : rank_(rank), seconds_(seconds), detector_(detector), waiting_(waiting) {}

  /// Notes that a call has waited for bytes from or to `peer`, and that they have come or gone.
  void on_answer(int peer, const Call& call);
  /// The time before this point does not count, for example since no thread drove the engine.
  void count_from(Clock::time_point now) noexcept { counted_from_ = now; }
  [[nodiscard]] Clock::time_point counted_from() const noexcept { return counted_from_; }

  // The engine calls these four every few milliseconds, in this order.
  void on_driven(Clock::time_point now) noexcept;
  /// The endpoint must not have halted.
  void look_for_long_messages(const Endpoint& endpoint, Clock::time_point now);
  void count_answers(Clock::time_point now);
  /// Returns the timeout that ends the communicator, if there is one. The ranks get `interval` to answer a roll call.
  [[nodiscard]] std::optional<Failure> check(Clock::time_point now, Clock::duration interval);

  /// A call has had no answer from `peer` since then.
  struct Silence {
    int peer;
    const Call& call;
    Clock::time_point since;
  };
  /// Returns the longest silence of another rank, or else of this rank, or nothing if no call waits.
  [[nodiscard]] std::optional<Silence> longest_silence() const noexcept;

 private:
  [[nodiscard]] Clock::duration timeout() const noexcept;
  void report_progress(Clock::time_point begun, Clock::time_point now);
  void count_progress(Clock::time_point begun, Clock::time_point now) noexcept;
  std::optional<Failure> call_roll(const Wait* overdue, Clock::time_point now, Clock::duration interval);
  [[nodiscard]] std::string longest_call() const;
  [[nodiscard]] std::string time_waited(const Wait& wait, Clock::time_point now) const;
  [[nodiscard]] Failure blame_peer(const Wait& wait, Clock::time_point now) const;

  int rank_;
  double seconds_;
  FailureDetector* detector_;
  Wait* const& waiting_;
  Clock::time_point last_driven_ = Clock::now();
  Clock::time_point counted_from_ = last_driven_;
  std::vector<Clock::time_point> answers_;  // For each rank, the oldest call that it has newly answered began then.
  bool any_answer_ = false;
  Clock::time_point last_look_{};       // This rank last looked for long messages then.
  Clock::time_point reported_at_{};     // Some rank last reported the progress of a long call then.
  Clock::time_point reported_begun_{};  // That call began then.
  Clock::time_point roll_answered_{};   // This rank last told the others then which call it is in.
};

}  // namespace gossamer
