// What counts as an answer of a rank, and whom a timeout names.
#include <algorithm>
#include <cmath>

#include "lib/engine/call.hpp"
#include "lib/engine/engine.hpp"

namespace gossamer {
namespace {

// How long the ranks may take to say which call they are in.
constexpr auto kRollCallInterval = std::chrono::milliseconds(500);
// How often within a timeout a rank looks for long messages, and reports the progress of long calls.
constexpr int kLooks = 4;
constexpr Clock::time_point kNoAnswer = Clock::time_point::max();

}  // namespace

Clock::duration Engine::timeout() const noexcept {
  return std::chrono::duration_cast<Clock::duration>(Seconds(options_.timeout_seconds));
}

// ---- Answers -------------------------------------------------------------------------------------------------------

/// A call has waited for bytes from or to `peer`, and they have come or gone.
void Engine::on_answer(int peer, const Call& call) {
  if (!is_other_rank(peer)) return;
  const auto index = static_cast<std::size_t>(peer);
  if (index >= answers_.size()) answers_.resize(index + 1, kNoAnswer);
  answers_[index] = std::min(answers_[index], call.begun());
  any_answer_ = true;
}

/// A peer of which bytes have come since the last look, but no whole message, answers all calls that wait for it.
void Engine::look_for_long_messages(Clock::time_point now) {
  if (halted_ || now - last_look_ < timeout() / kLooks) return;
  last_look_ = now;
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    const Received received = endpoint_.received_from(wait->transfer_.peer);
    const Received before = std::exchange(wait->received_, received);
    if (before.bytes > 0 && received.bytes > before.bytes && received.messages == before.messages) {
      on_answer(wait->transfer_.peer, wait->call_);
    }
  }
}

/// Any message is an answer to all calls that wait for its rank, as theirs may queue behind it. But the calls that a
/// rank joins must not excuse for ever that it stays away from one: to a call that awaits ranks, messages of calls that
/// began a timeout later are no answer.
void Engine::count_answers(Clock::time_point now) {
  look_for_long_messages(now);
  if (lifelines_ != nullptr) {
    if (const std::optional<Clock::time_point> begun = lifelines_->take_progress()) count_progress(*begun, now);
  }
  if (!std::exchange(any_answer_, false)) return;
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    const auto peer = static_cast<std::size_t>(wait->transfer_.peer);
    if (peer >= answers_.size() || answers_[peer] == kNoAnswer || in_doubt(wait->transfer_)) continue;
    if (!wait->call_.awaits_ranks() || answers_[peer] - timeout() <= wait->call_.begun()) wait->since_ = now;
  }
  report_progress(std::ranges::min(answers_), now);
  std::ranges::fill(answers_, kNoAnswer);
}

/// A rank behind a slow link sends nothing while it waits, and nor do the ranks that wait for it. So it tells all ranks
/// that its call, which has `begun` long ago, goes on, unless some rank has just told them the same.
void Engine::report_progress(Clock::time_point begun, Clock::time_point now) {
  const Clock::duration interval = timeout() / kLooks;
  const bool is_known = now - reported_at_ < interval && reported_begun_ - begun < interval;
  if (lifelines_ == nullptr || now - begun < interval || is_known) return;
  lifelines_->report_progress(begun);
  count_progress(begun, now);
}

/// The progress of a call answers all calls but those that began a timeout before it, for whichever rank they wait.
void Engine::count_progress(Clock::time_point begun, Clock::time_point now) noexcept {
  reported_at_ = now;
  reported_begun_ = begun;
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (!in_doubt(wait->transfer_) && begun - timeout() <= wait->call_.begun()) wait->since_ = now;
  }
}

// ---- Timeouts ------------------------------------------------------------------------------------------------------

void Engine::check_timeouts(Clock::time_point now) {
  if (has_failed_.load(std::memory_order_relaxed)) return;
  const Clock::time_point oldest_allowed = now - timeout();
  const Wait* overdue = nullptr;
  for (Wait* wait = waiting_; wait != nullptr && timeouts_from_ <= oldest_allowed; wait = wait->next_) {
    if (wait->since_ <= oldest_allowed && !wait->queued_) overdue = wait;
  }
  if (overdue != nullptr && lifelines_ == nullptr) return blame_peer(*overdue, now);
  if (lifelines_ != nullptr && waiting_ != nullptr && (overdue != nullptr || !lifelines_->roll().empty())) {
    call_roll(overdue, now);
  }
}

/// When one rank is missing, all ranks that wait for it, directly or not, reach the timeout together. So the first of
/// them says over the lifelines which call it is in, which makes all ranks that are in a call say theirs. To blame is a
/// rank that stays silent; if none does, the ranks that are in another call than most; if all are in one call, the peer
/// of the overdue wait.
void Engine::call_roll(const Wait* overdue, Clock::time_point now) {
  const Clock::duration interval = with_delays(kRollCallInterval);
  // A roll call ends the communicator within three intervals, unless the missing rank has come. An older one is over.
  const bool outdated = overdue != nullptr && now - roll_answered_ > 4 * interval;
  if (outdated && lifelines_->roll().contains(options_.rank)) lifelines_->call_roll();
  if (!lifelines_->roll().contains(options_.rank)) {
    lifelines_->answer_roll(longest_call());
    roll_answered_ = now;
  }
  if (now - roll_answered_ < interval) return;
  // The rank for which the roll was called may have come since. So only waits of at least half the timeout count.
  const Clock::time_point young = now - timeout() / 2;
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    const bool long_enough = wait->since_ <= std::min(roll_answered_, young) && !wait->queued_;
    if (long_enough && !lifelines_->roll().contains(wait->transfer_.peer)) return blame_peer(*wait, now);
  }
  if (overdue == nullptr || now - roll_answered_ < 3 * interval) return;
  const std::optional<Minority> minority = minority_of(lifelines_->roll(), lifelines_->size());
  if (!minority || !overdue->call_.awaits_ranks()) return blame_peer(*overdue, now);
  fail_all({minority->lowest_rank, Status::timeout,
            sentence(minority->sentence, ": no answer for ", time_waited(*overdue, now))});
}

/// The call that has waited longest for another rank or, if none does, for another call of this rank.
std::string Engine::longest_call() const {
  const Wait* longest = waiting_;
  for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (wait->transfer_.peer != options_.rank || longest->transfer_.peer == options_.rank) longest = wait;
  }
  return longest->call_.title();
}

std::string Engine::time_waited(const Wait& wait, Clock::time_point now) const {
  const double seconds = std::round(Seconds(now - wait.since_).count() * 10) / 10;
  return sentence(seconds, " s (timeout=", options_.timeout_seconds, ")");
}

void Engine::blame_peer(const Wait& wait, Clock::time_point now) {
  fail_all({wait.transfer_.peer, Status::timeout,
            sentence("rank ", wait.transfer_.peer, " did not answer rank ", options_.rank, " for ",
                     time_waited(wait, now), " in ", wait.call_.describe())});
}

}  // namespace gossamer
