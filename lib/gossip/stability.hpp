#pragma once

#include <string_view>

#include "base/dtype.hpp"
#include "lib/gossip/outer_optimiser.hpp"
#include "topology/topology.hpp"

/// Between neighbours the outer optimiser takes the pull of a round for progress, too. So on some graphs the ranks
/// overshoot each other by more in every round, even if no rank trains.
namespace gossamer {

/// The rule, with so much less momentum and rate that differences between the ranks die away on this graph. All ranks
/// get the same answer.
[[nodiscard]] OuterRule stable_on(OuterRule rule, std::string_view mixing, const Topology& graph);

/// The same for a method that loses much of a round's pull. The rest of the pull comes in later rounds, when it is out
/// of date.
[[nodiscard]] OuterRule stable_between(const OuterRule& rule, std::string_view mixing, std::string_view codec,
                                       const Shape& tensor);

/// The rule for outer steps of mixing=mean through this codec. Error feedback delays the deltas, and a momentum on
/// delayed deltas overshoots. So the rule amplifies a lasting delta by at most 1 / (1 − δ), where δ is the codec's
/// contraction: first its momentum is lowered, and then its rate. Matrix codecs keep far more of real deltas than of a
/// random sample, and are exempt. So is outer=adaptive, which finds its own size, and outer=iso unless δ is below a
/// half.
[[nodiscard]] OuterRule stable_under(const OuterRule& rule, const std::string& codec, const Shape& tensor);

}  // namespace gossamer
