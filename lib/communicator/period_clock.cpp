#include "lib/communicator/period_clock.hpp"

#include <utility>

namespace gossamer {

void PeriodClock::restart(Clock::time_point now) noexcept {
  const Lock lock(mutex_);
  start_ = now;
  made_ = 0;
}

std::optional<double> PeriodClock::read(const Reader& reader, Clock::time_point now, double seconds_per_step,
                                        std::uint64_t steps_left) noexcept {
  const Lock lock(mutex_);
  if (reader.step != step_) return answer_;
  ++step_;
  if (!start_) start_ = now;
  const auto made = static_cast<double>(++made_);
  const double all = made + static_cast<double>(steps_left);
  // The rank stops at the step that ends nearest to the time. So nobody waits for more than half of a slow step.
  const double half_a_step_later = Seconds(now - *start_).count() * (made + 0.5) / made;
  answer_ = half_a_step_later >= all * seconds_per_step ? std::optional(made / all) : std::nullopt;
  return answer_;
}

void PeriodClock::count(Reader& reader) noexcept {
  const Lock lock(mutex_);
  reader.step = step_;
}

bool PeriodClock::is_too_short(double share_made) noexcept {
  constexpr double kLeastShare = 0.2;
  constexpr int kCuts = 3;  // The first steps may wait for a compiler.
  const Lock lock(mutex_);
  if (cuts_ == kCuts || std::exchange(judged_step_, step_) == step_) return false;
  cuts_ = share_made < kLeastShare ? cuts_ + 1 : 0;
  return cuts_ == kCuts;
}

}  // namespace gossamer
