#include "lib/gossip/asynchronous/drift_correction.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

constexpr double kGain = 0.1;  // A move comes some steps late, so ProxSkip's 1 would oscillate.
constexpr double kMinDisagreement = 0.3;
constexpr std::uint64_t kStepsOfStretch = 16;
constexpr double kStepsToForget = 500;  // at the highest learning rate

/// From -1 to 1.
double agreement(const DriftCorrection::Signs& left, const DriftCorrection::Signs& right) noexcept {
  const auto same = static_cast<double>(((left.rising & right.rising) | (left.falling & right.falling)).count());
  const auto opposed = static_cast<double>(((left.rising & right.falling) | (left.falling & right.rising)).count());
  return (same - opposed) / std::max(same + opposed, 1.0);
}

/// How much better each rank's steps agree with its own earlier ones than with its partner's. On IID data that is about
/// zero, since momentum does not carry noise across the stretch in between.
double disagreement(const DriftCorrection::Summary& left, const DriftCorrection::Summary& right) noexcept {
  const double own = agreement(left.recent, left.earlier) + agreement(right.recent, right.earlier);
  const double across = agreement(left.recent, right.earlier) + agreement(right.recent, left.earlier);
  return (own - across) / 2;
}

}  // namespace

void DriftCorrection::add_step(std::span<const double> sample, double learning_rate) {
  if (learning_rate == 0) return;
  if (highest_rate_ == 0) {
    values_.resize(bytes_);
    stretch_.resize(sample.size());
  }
  highest_rate_ = std::max(highest_rate_, learning_rate);
  std::ranges::transform(stretch_, sample, stretch_.begin(), std::plus());
  rates_in_stretch_ += learning_rate;
  if (++steps_ % kStepsOfStretch == 0) end_stretch();
}

// The corrections stand in for a rank that is away, but must not do so for ever.
void DriftCorrection::end_stretch() noexcept {
  std::shift_right(stretches_.begin(), stretches_.end(), 1);
  for (std::size_t i = 0; i < stretch_.size(); ++i) {
    stretches_.front().rising[i] = stretch_[i] > 0;
    stretches_.front().falling[i] = std::exchange(stretch_[i], 0) < 0;
  }
  const double kept = 1 - std::exchange(rates_in_stretch_, 0) / highest_rate_ / kStepsToForget;
  is_used_ = is_used_ && kernels::rescale(dtype_, values_.bytes(), kept);
}

DriftCorrection::Summary DriftCorrection::begin_exchange() noexcept {
  return {steps_ - std::exchange(steps_at_exchange_, steps_), highest_rate_, stretches_.front(), stretches_.back()};
}

// Both partners compute the same factor. A rank that has made no step differs by its lag, and not by its data. Dividing
// by the present learning rate would blow rounding errors up where a schedule comes near zero.
void DriftCorrection::end_exchange(const Summary& own, const Summary& theirs, Bytes move) noexcept {
  if (own.steps == 0 || theirs.steps == 0 || disagreement(own, theirs) < kMinDisagreement) return;
  if (!std::exchange(is_used_, true)) std::ranges::fill(values_.bytes(), std::byte{0});
  const auto steps = static_cast<double>(std::max(own.steps, theirs.steps));
  kernels::add_scaled(dtype_, values_.bytes(), move, kGain / (steps * std::max(own.highest_rate, theirs.highest_rate)));
}

}  // namespace gossamer
