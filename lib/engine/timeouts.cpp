#include "lib/engine/timeouts.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "lib/engine/call.hpp"

namespace gossamer {
namespace {

// The engine may rest between calls. After a longer gap than this, time counts anew for timeouts.
constexpr auto kUndrivenGap = std::chrono::seconds(1);
// So often a rank looks for long messages, and reports the progress of long calls.
constexpr int kLooksPerTimeout = 4;
constexpr Clock::time_point kNoAnswer = Clock::time_point::max();

}  // namespace

Clock::duration Timeouts::timeout() const noexcept {
  return std::chrono::duration_cast<Clock::duration>(Seconds(seconds_));
}

void Timeouts::on_driven(Clock::time_point now) noexcept {
  if (now - last_driven_ > kUndrivenGap) counted_from_ = now;
  last_driven_ = now;
}

void Timeouts::on_answer(int peer, const Call& call) {
  if (peer < 0 || peer == rank_) return;
  const auto index = static_cast<std::size_t>(peer);
  if (index >= answers_.size()) answers_.resize(index + 1, kNoAnswer);
  answers_[index] = std::min(answers_[index], call.begun());
  any_answer_ = true;
}

/// A peer of which bytes have come since the last look, but no whole message, answers all calls that wait for it.
void Timeouts::look_for_long_messages(const Endpoint& endpoint, Clock::time_point now) {
  if (now - last_look_ < timeout() / kLooksPerTimeout) return;
  last_look_ = now;
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    const Received received = endpoint.received_from(wait->transfer_.peer);
    const Received before = std::exchange(wait->received_, received);
    if (before.bytes > 0 && received.bytes > before.bytes && received.messages == before.messages) {
      on_answer(wait->transfer_.peer, wait->call_);
    }
  }
}

/// Any message is an answer to all calls that wait for its rank, as theirs may queue behind it. But the calls that a
/// rank joins must not excuse for ever that it stays away from one: to a call that awaits ranks, messages of calls that
/// began a timeout later are no answer.
void Timeouts::count_answers(Clock::time_point now) {
  if (detector_ != nullptr) {
    if (const std::optional<Clock::time_point> begun = detector_->take_progress()) count_progress(*begun, now);
  }
  if (!std::exchange(any_answer_, false)) return;
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    const auto peer = static_cast<std::size_t>(wait->transfer_.peer);
    if (peer >= answers_.size() || answers_[peer] == kNoAnswer || wait->in_doubt()) continue;
    if (!wait->call_.awaits_ranks() || answers_[peer] - timeout() <= wait->call_.begun()) wait->since_ = now;
  }
  report_progress(std::ranges::min(answers_), now);
  std::ranges::fill(answers_, kNoAnswer);
}

/// A rank behind a slow link sends nothing while it waits, and nor do the ranks that wait for it. So it tells all ranks
/// that its call, which has `begun` long ago, goes on, unless some rank has just told them the same.
void Timeouts::report_progress(Clock::time_point begun, Clock::time_point now) {
  const Clock::duration interval = timeout() / kLooksPerTimeout;
  const bool is_known = now - reported_at_ < interval && reported_begun_ - begun < interval;
  if (detector_ == nullptr || now - begun < interval || is_known) return;
  detector_->report_progress(begun);
  count_progress(begun, now);
}

/// The progress of a call answers all calls but those that began a timeout before it, for whichever rank they wait.
void Timeouts::count_progress(Clock::time_point begun, Clock::time_point now) noexcept {
  reported_at_ = now;
  reported_begun_ = begun;
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (!wait->in_doubt() && begun - timeout() <= wait->call_.begun()) wait->since_ = now;
  }
}

std::optional<Failure> Timeouts::check(Clock::time_point now, Clock::duration interval) {
  const Clock::time_point oldest_allowed = now - timeout();
  const Wait* overdue = nullptr;
  for (Wait* wait = waiting_; wait != nullptr && counted_from_ <= oldest_allowed; wait = wait->next_) {
    if (wait->since_ <= oldest_allowed && !wait->queued_) overdue = wait;
  }
  if (overdue != nullptr && detector_ == nullptr) return blame_peer(*overdue, now);
  if (detector_ != nullptr && waiting_ != nullptr && (overdue != nullptr || !detector_->roll().empty())) {
    return call_roll(overdue, now, interval);
  }
  return std::nullopt;
}

/// When one rank is missing, all ranks that wait for it, directly or not, reach the timeout together. So the first of
/// them says over the control connections which call it is in, which makes all ranks that are in a call say theirs. To
/// blame is a rank that stays silent; if none does, the ranks that are in another call than most; if all are in one
/// call, the peer of the overdue wait.
std::optional<Failure> Timeouts::call_roll(const Wait* overdue, Clock::time_point now, Clock::duration interval) {
  // A roll call ends the communicator within three intervals, unless the missing rank has come. An older one is over.
  const bool outdated = overdue != nullptr && now - roll_answered_ > 4 * interval;
  if (outdated && detector_->roll().contains(rank_)) detector_->call_roll();
  if (!detector_->roll().contains(rank_)) {
    detector_->answer_roll(longest_call());
    roll_answered_ = now;
  }
  if (now - roll_answered_ < interval) return std::nullopt;
  // The rank for which the roll was called may have come since. So only waits of at least half the timeout count.
  const Clock::time_point young = now - timeout() / 2;
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    const bool long_enough = wait->since_ <= std::min(roll_answered_, young) && !wait->queued_;
    if (long_enough && !detector_->roll().contains(wait->transfer_.peer)) return blame_peer(*wait, now);
  }
  if (overdue == nullptr || now - roll_answered_ < 3 * interval) return std::nullopt;
  const std::optional<Minority> minority = minority_of(detector_->roll(), detector_->size());
  if (!minority || !overdue->call_.awaits_ranks()) return blame_peer(*overdue, now);
  const bool is_whole = std::cmp_equal(detector_->roll().size(), detector_->size());
  if (is_whole && are_all_registrations(detector_->roll())) return mismatch_of_names(*minority);
  return Failure{minority->lowest_rank, Status::timeout,
                 sentence(minority->sentence, ": no answer for ", time_waited(*overdue, now))};
}

std::optional<Timeouts::Silence> Timeouts::longest_silence() const noexcept {
  const auto order = [this](const Wait* wait) { return std::pair(wait->transfer_.peer == rank_, wait->since_); };
  const Wait* longest = nullptr;
  for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (!wait->queued_ && (longest == nullptr || order(wait) < order(longest))) longest = wait;
  }
  if (longest == nullptr) return std::nullopt;
  return Silence{longest->transfer_.peer, longest->call_, std::max(longest->since_, counted_from_)};
}

/// Names the call that has waited longest for another rank or, if none does, for another call of this rank.
std::string Timeouts::longest_call() const {
  const Wait* longest = waiting_;
  for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (wait->transfer_.peer != rank_ || longest->transfer_.peer == rank_) longest = wait;
  }
  return longest->call_.title();
}

std::string Timeouts::time_waited(const Wait& wait, Clock::time_point now) const {
  const double seconds = std::round(Seconds(now - wait.since_).count() * 10) / 10;
  return sentence(seconds, " s (timeout=", seconds_, ")");
}

Failure Timeouts::blame_peer(const Wait& wait, Clock::time_point now) const {
  if (wait.transfer_.peer == rank_) {
    return {rank_, Status::timeout,
            sentence("rank ", rank_, " has waited for ", time_waited(wait, now), " in ", wait.call_.describe())};
  }
  return {wait.transfer_.peer, Status::timeout,
          sentence("rank ", wait.transfer_.peer, " did not answer rank ", rank_, " for ", time_waited(wait, now),
                   " in ", wait.call_.describe())};
}

}  // namespace gossamer
