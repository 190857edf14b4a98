#pragma once

#include <string_view>

#include "base/dtype.hpp"
#include "lib/gossip/outer_optimiser.hpp"
#include "topology/topology.hpp"

/// Between neighbours the outer optimiser takes the pull of a round for progress, too. So on some graphs the ranks
/// overshoot each other by more in every round, even if no rank trains.
namespace gossamer {

/// Whether differences between the ranks die away under the rule, if no codec loses anything. A step size that the
/// method measures counts as 1. All ranks get the same answer.
[[nodiscard]] bool is_stable(const OuterRule& rule, std::string_view mixing, const Topology& graph);

/// Whether the method loses so much of a round's pull that is_stable() says nothing. The rest of the pull then comes in
/// later rounds, when it may be out of date.
[[nodiscard]] bool delays_pull(std::string_view mixing, std::string_view codec, const Shape& tensor);

/// The rule for outer steps of mixing=mean through this codec. Error feedback delays the deltas, and a momentum on
/// delayed deltas overshoots. So the rule amplifies a lasting delta by at most 1 / (1 − δ), where δ is the codec's
/// contraction: first its momentum is lowered, and then its rate. Matrix codecs keep far more of real deltas than of a
/// random sample, and are exempt. So is outer=adaptive, which finds its own size, and outer=iso unless δ is below a
/// half.
[[nodiscard]] OuterRule stable_under(OuterRule rule, const std::string& codec, const Shape& tensor);

}  // namespace gossamer
