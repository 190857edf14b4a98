#include "lib/gossip/asynchronous/trailing_steps.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <numbers>
#include <numeric>
#include <utility>

#include "compress/staging.hpp"

namespace gossamer {
namespace {

constexpr std::uint64_t kStepsOfDrift = 16;
constexpr std::size_t kCounts = 2;  // The summands are steps_, trailing_, undone_, and the drift.

/// One element from each of equally long stretches. A fixed stride might meet only one column of a matrix.
std::vector<std::size_t> places_among(std::size_t count) {
  std::vector<std::size_t> places(std::min(count, TrailingSteps::kMaxSamples));
  for (std::size_t i = 0; i < places.size(); ++i) {
    const std::size_t first = i * count / places.size();
    const std::size_t end = (i + 1) * count / places.size();
    const auto length = static_cast<double>(end - first);
    places[i] = first + static_cast<std::size_t>(std::fmod(static_cast<double>(i) * std::numbers::phi, 1) * length);
  }
  return places;
}

double dot(std::span<const double> left, std::span<const double> right) noexcept {
  return std::inner_product(left.begin(), left.end(), right.begin(), 0.0);
}

}  // namespace

TrailingSteps::TrailingSteps(const Shape& shape)
    : dtype_(shape.dtype),
      places_(places_among(shape.count())),
      drift_(places_.size()),
      undone_(places_.size()),
      undo_(shape.bytes()) {}

std::vector<double> TrailingSteps::sample_of(Bytes values) const {
  const std::size_t size = size_of(dtype_);
  std::vector<std::byte> picked(places_.size() * size);
  for (std::size_t i = 0; i < places_.size(); ++i) std::copy_n(&values[places_[i] * size], size, &picked[i * size]);
  std::vector<float> sample(places_.size());
  stage_in(dtype_, picked, sample);
  return {sample.begin(), sample.end()};
}

std::vector<double> TrailingSteps::add(MutableBytes before, Bytes after, std::uint32_t awaited) {
  if (std::exchange(awaited_, awaited) != awaited) settle();
  std::vector<double> step = sample_of(after);
  std::ranges::transform(step, sample_of(before), step.begin(), std::minus());
  if (awaited == 0) {
    for (std::size_t i = 0; i < drift_.size(); ++i) drift_[i] += (step[i] - drift_[i]) / kStepsOfDrift;
    ++steps_;
    return step;
  }
  kernels::add_scaled(dtype_, before, after, -1);
  if (trailing_++ == 0) {
    std::ranges::copy(before, undo_.bytes().begin());
    std::ranges::fill(undone_, 0);
  } else {
    kernels::add_scaled(dtype_, undo_.bytes(), before, 1);
  }
  std::ranges::transform(undone_, step, undone_.begin(), std::minus());
  return step;
}

void TrailingSteps::add_correction(Bytes correction, double share) {
  if (trailing_ > 0 && !correction.empty()) kernels::add_scaled(dtype_, undo_.bytes(), correction, -share);
}

std::size_t TrailingSteps::count_of_summands(const Shape& shape) noexcept {
  return kCounts + 2 * std::min(shape.count(), kMaxSamples);
}

/// The drift counts most for the ranks that ended first.
void TrailingSteps::write_summands(std::span<double> out) const {
  out[0] = static_cast<double>(steps_);
  out[1] = static_cast<double>(trailing_);
  if (trailing_ > 0) std::ranges::copy(undone_, out.subspan(kCounts).begin());
  const double weight = steps_ < kStepsOfDrift ? 0 : 1 / (1 + out[1]);
  std::ranges::transform(drift_, out.last(drift_.size()).begin(), [&](double each) { return weight * each; });
}

/// The cosine is that of the undoing, so it is positive where the drift opposes the steps. algorithms.md has its usual
/// values. A rank that ends very early must not veto the training, so no more steps are dropped than are ordinary.
double TrailingSteps::share_to_drop(std::span<const double> sums) noexcept {
  constexpr double kKeepsAll = 0.1;
  constexpr double kDropsAll = 0.3;
  const std::size_t samples = (sums.size() - kCounts) / 2;
  const std::span<const double> undo = sums.subspan(kCounts, samples);
  const std::span<const double> drift = sums.last(samples);
  const double lengths = std::sqrt(dot(undo, undo)) * std::sqrt(dot(drift, drift));
  if (!std::isnormal(lengths)) return 0;
  const double cosine = dot(undo, drift) / lengths;
  if (cosine <= kKeepsAll) return 0;
  return std::min({(cosine - kKeepsAll) / (kDropsAll - kKeepsAll), sums[0] / sums[1], 1.0});
}

}  // namespace gossamer
