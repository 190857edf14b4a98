#pragma once

#include <string_view>

#include "base/dtype.hpp"
#include "lib/gossip/gossip_choice.hpp"
#include "lib/gossip/outer_optimiser.hpp"
#include "topology/topology.hpp"

/// Between neighbours the outer optimiser takes the pull of a round for progress, too. So on some graphs the ranks
/// overshoot each other by more in every round, even if no rank trains.
namespace gossamer {

/// Whether differences between the ranks die away under the rule, if no codec loses anything. A step size that the
/// method measures counts as 1. All ranks get the same answer.
[[nodiscard]] bool is_stable(const OuterRule& rule, std::string_view mixing, const Topology& graph);

/// Whether the method loses so much of a round's pull that is_stable() says nothing. The rest of the pull then comes in
/// later rounds, when it may be out of date. codec=auto counts as coarse. The momentum of outer=auto bears more loss
/// than other rules.
[[nodiscard]] bool delays_pull(std::string_view mixing, std::string_view codec, const Shape& tensor, bool is_automatic);

/// The spec that outer=auto stands for. After a single local step the momentum of the program's own optimiser would
/// add to the outer momentum, so every=1 gets none, unless the spec says that the program has no momentum.
[[nodiscard]] std::string_view automatic_outer(const GossipChoice& choice, std::string_view codec,
                                               const Topology& graph);

}  // namespace gossamer
