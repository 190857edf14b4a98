#include "lib/engine/schedule.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "lib/engine/call.hpp"

namespace gossamer {
namespace {

// Bytes under way. More of them keep a fast network busy; on a slow one, where parts then take long, they are in the
// way of more urgent messages.
constexpr std::uint32_t kMostUnderWay = 4 << 20;
constexpr std::uint32_t kLeastUnderWay = 1 << 20;
constexpr std::uint32_t kMostFar = 64 << 20;
constexpr auto kLongestPart = std::chrono::milliseconds(50);
// Messages of lossy codecs have room for more than they mostly carry.
constexpr std::uint32_t kLongestMessage = 256 << 10;
constexpr auto kSilence = std::chrono::milliseconds(20);

}  // namespace

Schedule::Schedule(Clock::duration patience) : patience_(patience), limit_(kMostUnderWay) {}

bool Schedule::is_far() const noexcept {
  return round_trip_ > limits::kFar;
}

bool Schedule::may_copy(std::size_t bytes) const noexcept {
  return static_cast<double>(copied_ + bytes) <= limits::kCopiedBytesPerSecond * Seconds(round_trip_).count();
}

Schedule::Beginning Schedule::Part::begin(Messages messages, const Call& call, Flight& first) {
  Schedule& schedule = engine_.schedule();
  if (state_ == State::under_way) schedule.finish(*this);
  state_ = State::idle;
  bytes_ = static_cast<std::uint32_t>(std::min<std::size_t>(messages.bytes, kLongestMessage));
  messages_ = static_cast<std::uint32_t>(messages.count);
  if (schedule.waiting_.empty() && schedule.under_way_ < schedule.limit_) {
    schedule.begin(*this);
  } else {
    since_ = Clock::now();
    const std::tuple order(-std::int64_t{call.urgency.priority}, call.urgency.number, schedule.arrivals_++);
    place_ = schedule.waiting_.emplace(order, this).first;
    state_ = State::waiting;
    schedule.begin_most_urgent(schedule.limit_);
  }
  return {*this, first, call};
}

void Schedule::Beginning::await_resume() {
  if (std::exchange(part_.wait_, nullptr) != nullptr) arrival_.await_resume();
  if (part_.state_ != Part::State::waiting) return;
  Schedule& schedule = part_.engine_.schedule();
  schedule.begin(part_);
}

void Schedule::Part::end() noexcept {
  if (state_ == State::idle) return;
  Schedule& schedule = engine_.schedule();
  if (state_ == State::waiting) schedule.waiting_.erase(place_);
  if (state_ == State::under_way) schedule.finish(*this);
  state_ = State::idle;
  wait_ = nullptr;
  schedule.begin_most_urgent(schedule.limit_);
}

void Schedule::begin(Part& part) noexcept {
  if (part.state_ == Part::State::waiting) waiting_.erase(part.place_);
  under_way_ += part.bytes_;
  part.since_ = Clock::now();
  part.state_ = Part::State::under_way;
  if (part.wait_ != nullptr) part.engine_.make_ready(*part.wait_);
}

/// Learns from how long parts take while others wait.
void Schedule::finish(const Part& part) noexcept {
  under_way_ -= part.bytes_;
  if (waiting_.empty()) return;
  const Clock::duration longest = std::max<Clock::duration>(kLongestPart, part.messages_ * round_trip_);
  limit_ = Clock::now() - part.since_ > longest ? std::max(limit_ - limit_ / 16, kLeastUnderWay)
                                                : std::min(limit_ + limit_ / 16, is_far() ? kMostFar : kMostUnderWay);
}

void Schedule::begin_most_urgent(std::uint32_t bytes_under_way) noexcept {
  while (!waiting_.empty() && under_way_ < bytes_under_way) begin(*waiting_.begin()->second);
}

void Schedule::check(Clock::time_point now, bool silent) noexcept {
  if (!silent || waiting_.empty()) last_message_ = now;
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    Part& part = *next++->second;
    if (now - part.since_ > patience_) begin(part);
  }
  if (now - last_message_ < kSilence) return;
  last_message_ = now;
  begin_most_urgent(under_way_ + limit_);
}

}  // namespace gossamer
