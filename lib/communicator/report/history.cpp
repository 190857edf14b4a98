#include "lib/communicator/report/history.hpp"

#include <algorithm>

namespace gossamer {

void History::note(const Reading& now) noexcept {
  const Lock lock(mutex_);
  if (now.steps <= static_cast<double>(steps_.load(std::memory_order_relaxed)))
    return;  // Another thread has been quicker.
  steps_.store(static_cast<std::uint64_t>(now.steps), std::memory_order_relaxed);
  due_.store(Clock::now() + std::chrono::milliseconds(1), std::memory_order_relaxed);
  if (!first_) first_ = now;
  if (now.exchanges > last_round_.reading.exchanges) end_round(now);
}

void History::end_round(const Reading& now) noexcept {
  constexpr double kLeastRounds = 10;
  constexpr double kLongestSeconds = 60;
  constexpr double kMarksInStretch = 8;
  if (count_ == 0) {
    restarted_ = now.seconds;
  } else {
    const Reading round = now - last_round_.reading;
    double& longest = marks_[count_ - 1].longest_wait;
    longest = std::max({longest, round.blocked, round.unseen_waits > 0 ? round.in_calls : 0});
  }
  last_round_ = {now, last_round_.rounds + 1};
  const double wanted = std::min((now.seconds - restarted_) / 4, kLongestSeconds);
  const auto is_old_enough = [&, rounds = last_round_.rounds](const Mark& mark) {
    return rounds - mark.rounds >= kLeastRounds && now.seconds - mark.reading.seconds >= wanted;
  };
  while (count_ == marks_.size() || (count_ > 1 && is_old_enough(marks_[1]))) {
    std::shift_left(marks_.begin(), marks_.begin() + count_--, 1);
  }
  if (count_ == 0 || now.seconds - marks_[count_ - 1].reading.seconds >= wanted / kMarksInStretch)
    marks_[count_++] = last_round_;
}

void History::restart() noexcept {
  const Lock lock(mutex_);
  count_ = 0;
}

Reading History::since_first(const Reading& now) const noexcept {
  const Lock lock(mutex_);
  return now - first_.value_or(now);
}

History::Stretch History::recent() const noexcept {
  const Lock lock(mutex_);
  if (count_ == 0) return {};
  const Mark& longest = *std::ranges::max_element(marks_.begin(), marks_.begin() + count_, {}, &Mark::longest_wait);
  return {last_round_.reading - marks_.front().reading, last_round_.rounds - marks_.front().rounds,
          longest.longest_wait};
}

}  // namespace gossamer
