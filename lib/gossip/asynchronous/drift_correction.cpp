#include "lib/gossip/asynchronous/drift_correction.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

constexpr double kGain = 0.2;  // A move comes some steps late, so ProxSkip's 1 would oscillate.
constexpr double kMaxAgreement = 0.1;
constexpr std::uint64_t kStepsBetweenShrinks = 16;
constexpr double kStepsToForget = 500;
constexpr double kMaxOverStep = 2;

double norm_of(std::span<const double> values) noexcept {
  return std::sqrt(std::inner_product(values.begin(), values.end(), values.begin(), 0.0));
}

}  // namespace

DriftCorrection::DriftCorrection(const Shape& shape, const TrailingSteps& steps)
    : dtype_(shape.dtype), steps_(steps), values_(shape.bytes()) {}

// The corrections stand in for a rank that is away, but must not do so for ever, nor outlast a falling learning rate.
double DriftCorrection::share_for_step() {
  if (++all_steps_ % kStepsBetweenShrinks == 0 && is_used_) {
    const double kept = std::min(1 - kStepsBetweenShrinks / kStepsToForget, share_beside(steps_.drift()));
    is_used_ = kernels::rescale(dtype_, values_.bytes(), kept);
  }
  return is_used_ ? share_beside(steps_.last_step()) : 0;
}

/// Returns the largest share of the correction that does not outweigh a step with this sample.
double DriftCorrection::share_beside(std::span<const double> step) const {
  const double allowed = kMaxOverStep * norm_of(step);
  const double own = norm_of(steps_.sample_of(values()));
  return own > allowed ? allowed / own : 1;
}

DriftCorrection::Summary DriftCorrection::begin_exchange() noexcept {
  Summary summary{all_steps_ - std::exchange(steps_at_exchange_, all_steps_), {}, {}};
  for (std::size_t i = 0; const double each : steps_.drift()) {
    summary.rising[i] = each > 0;
    summary.falling[i++] = each < 0;
  }
  return summary;
}

// Both partners compute the same factor.
void DriftCorrection::end_exchange(const Summary& own, const Summary& theirs, Bytes move) noexcept {
  const auto same = static_cast<double>(((own.rising & theirs.rising) | (own.falling & theirs.falling)).count());
  const auto opposed = static_cast<double>(((own.rising & theirs.falling) | (own.falling & theirs.rising)).count());
  if (same - opposed >= kMaxAgreement * (same + opposed)) return;
  if (!std::exchange(is_used_, true)) std::ranges::fill(values_.bytes(), std::byte{0});
  const auto steps = static_cast<double>(std::max({own.steps, theirs.steps, std::uint64_t{1}}));
  kernels::add_scaled(dtype_, values_.bytes(), move, kGain / steps);
}

void DriftCorrection::reset() noexcept {
  is_used_ = false;
}

}  // namespace gossamer
