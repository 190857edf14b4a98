#include "tools/advise_outer.hpp"

#include <algorithm>
#include <cmath>

#include "base/error.hpp"

namespace gossamer::tools {

/// Models learn best from frequent exchanges and early results: so the fewest steps that hide an exchange, then the
/// fragments whose results are least late.
OuterAdvice OuterAdvice::of(double step_seconds, double exchange_seconds, double latency_seconds) noexcept {
  constexpr double kMargin = 1.25;  // for headers, and for ranks that do not step at the same time
  constexpr double kLeastEvery = 8;
  constexpr double kMostSteps = 1e15;
  constexpr std::uint64_t kMostFragments = 8;
  const auto steps_for = [&](std::uint64_t fragments) {
    const double seconds = kMargin * (latency_seconds + exchange_seconds / static_cast<double>(fragments));
    return static_cast<std::uint64_t>(std::clamp(std::ceil(seconds / step_seconds), 1.0, kMostSteps));
  };
  OuterAdvice advice{.late = steps_for(1)};
  const double most_every = std::max(kLeastEvery, kMargin * static_cast<double>(advice.late));
  for (std::uint64_t fragments = 2; fragments <= kMostFragments; ++fragments) {
    const std::uint64_t late = steps_for(fragments);
    if (late < advice.late && static_cast<double>(fragments * late) <= most_every) advice = {1, fragments, late};
  }
  advice.every = std::max(static_cast<std::uint64_t>(kLeastEvery), advice.fragments * advice.late);
  return advice;
}

std::string OuterAdvice::configuration() const {
  return sentence("mixing=mean outer=nesterov:rate=1,momentum=0.75 codec=", kCodec, " every=", every,
                  " fragments=", fragments, " late=", late);
}

}  // namespace gossamer::tools
