#pragma once

#include <algorithm>
#include <cmath>

#include "base/deadline.hpp"

namespace gossamer::group {

/// How long a member may be silent: the key patience=, or longer where silences have ended well of late.
class SuspicionTimeout {
 public:
  explicit SuspicionTimeout(double least_seconds) noexcept : least_(least_seconds) {}

  /// Between two signs of life.
  [[nodiscard]] Seconds interval() const noexcept { return least_ / 5; }
  /// Without what observe() has learnt.
  [[nodiscard]] Seconds least(Seconds round_trip) const noexcept {
    constexpr double kRoundTrips = 4;  // in which a lost packet has been sent again, and answered
    return std::max(least_, kRoundTrips * round_trip);
  }
  /// On a control link with this round trip.
  [[nodiscard]] Seconds at(Clock::time_point now, Seconds round_trip) const noexcept {
    return std::max(least(round_trip), kMargin * longest(now));
  }

  /// A member has been silent so long, and has spoken again. A silence far beyond the least patience was a fault, and
  /// says nothing about hosts and links that work.
  void observe(Seconds silence, Clock::time_point now, Seconds round_trip) noexcept {
    constexpr double kBeyond = 8;
    if (silence > kBeyond * least(round_trip) || silence < longest(now)) return;
    longest_ = silence;
    observed_ = now;
  }

 private:
  static constexpr double kMargin = 2;
  static constexpr Seconds kHalfLife{20};

  [[nodiscard]] Seconds longest(Clock::time_point now) const noexcept {
    return longest_ * std::exp2(-std::min((now - observed_) / kHalfLife, 64.0));
  }

  Seconds least_;
  Seconds longest_{0};
  Clock::time_point observed_{};
};

}  // namespace gossamer::group
