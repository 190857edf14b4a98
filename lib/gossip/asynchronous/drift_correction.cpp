#include "lib/gossip/asynchronous/drift_correction.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

constexpr double kGain = 0.1;  // A move comes some steps late, so ProxSkip's 1 would oscillate.
constexpr double kMinDisagreement = 0.3;
constexpr std::uint64_t kMaxExchangesInStep = 4;  // A rank has two on average, unless it stalls.
constexpr std::uint64_t kStepsOfStretch = 16;
constexpr double kStepsToForget = 1000;  // at the highest learning rate

/// From -1 to 1.
double agreement(const DriftCorrection::Signs& left, const DriftCorrection::Signs& right) noexcept {
  const auto same = static_cast<double>(((left.rising & right.rising) | (left.falling & right.falling)).count());
  const auto opposed = static_cast<double>(((left.rising & right.falling) | (left.falling & right.rising)).count());
  return (same - opposed) / std::max(same + opposed, 1.0);
}

/// How much better a rank's steps agree with its own earlier ones than with its partner's. On IID data that is about
/// zero, since momentum does not carry noise across the stretch in between. It is zero for a rank without signs.
double disagreement(const DriftCorrection::Summary& rank, const DriftCorrection::Summary& partner) noexcept {
  return agreement(rank.recent, rank.earlier) - agreement(rank.recent, partner.earlier);
}

}  // namespace

DriftCorrection::DriftCorrection(const Shape& shape)
    : dtype_(shape.dtype), bytes_(shape.bytes()), stretch_(std::min(shape.count(), TrailingSteps::kMaxSamples)) {}

void DriftCorrection::set_learning_rate(double rate) {
  if (rate > 0 && values_.bytes().size() < bytes_) values_.resize(bytes_);
  rate_ = rate;
}

double DriftCorrection::add_step(std::span<const double> sample) noexcept {
  if (rate_ == 0) return 0;
  highest_rate_ = std::max(highest_rate_, rate_);
  const double share = rate_ / highest_rate_;
  std::ranges::transform(stretch_, sample, stretch_.begin(), std::plus());
  shares_in_stretch_ += share;
  exchanges_since_step_ = 0;
  if (++steps_ % kStepsOfStretch == 0) end_stretch();
  return share;
}

// The corrections stand in for a rank that is away, but must not do so for ever.
void DriftCorrection::end_stretch() noexcept {
  std::shift_right(stretches_.begin(), stretches_.end(), 1);
  for (std::size_t i = 0; i < stretch_.size(); ++i) {
    stretches_.front().rising[i] = stretch_[i] > 0;
    stretches_.front().falling[i] = std::exchange(stretch_[i], 0) < 0;
  }
  const double kept = 1 - std::exchange(shares_in_stretch_, 0) / kStepsToForget;
  is_used_ = is_used_ && kernels::rescale(dtype_, values_.bytes(), kept);
}

DriftCorrection::Summary DriftCorrection::begin_exchange() noexcept {
  return {steps_ - std::exchange(steps_at_exchange_, steps_), ++exchanges_since_step_, stretches_.front(),
          stretches_.back()};
}

// Both partners compute the same factor. A rank that stalls differs by its lag, and not by its data.
void DriftCorrection::end_exchange(const Summary& own, const Summary& theirs, Bytes move) noexcept {
  if (std::max(own.exchanges, theirs.exchanges) > kMaxExchangesInStep) return;
  if (std::min(disagreement(own, theirs), disagreement(theirs, own)) < kMinDisagreement) return;
  if (!std::exchange(is_used_, true)) std::ranges::fill(values_.bytes(), std::byte{0});
  const auto steps = static_cast<double>(std::max({own.steps, theirs.steps, std::uint64_t{1}}));
  kernels::add_scaled(dtype_, values_.bytes(), move, kGain / steps);
}

// The signs stay, since a flush does not change the ranks' data.
void DriftCorrection::reset() noexcept {
  is_used_ = false;
  highest_rate_ = 0;
}

}  // namespace gossamer
