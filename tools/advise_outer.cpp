#include "tools/advise_outer.hpp"

#include <algorithm>
#include <cmath>

#include "base/error.hpp"

namespace gossamer::tools {

/// A result that is later than a sixth of the steps between exchanges costs models much, and so do many steps between
/// exchanges (docs/outer_steps.md): so the least delay that the link allows, and six times as many steps between
/// exchanges.
OuterAdvice OuterAdvice::of(double step_seconds, double exchange_seconds, double latency_seconds) noexcept {
  constexpr double kMargin = 1.25;  // for headers, and for ranks that do not step at the same time
  constexpr double kMostSteps = 1e15;
  constexpr std::uint64_t kMostFragments = 6;
  const auto late_of = [&](std::uint64_t fragments) {
    const double seconds = kMargin * (latency_seconds + exchange_seconds / static_cast<double>(fragments));
    return static_cast<std::uint64_t>(std::clamp(std::ceil(seconds / step_seconds), 1.0, kMostSteps));
  };
  OuterAdvice advice{.late = late_of(kMostFragments)};
  while (late_of(advice.fragments) > advice.late) ++advice.fragments;
  advice.every = kMostFragments * advice.late;
  return advice;
}

std::string OuterAdvice::configuration() const {
  return sentence("mixing=mean outer=adaptive codec=", kCodec, " every=", every, " fragments=", fragments,
                  " late=", late);
}

}  // namespace gossamer::tools
