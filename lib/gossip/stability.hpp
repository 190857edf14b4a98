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

}  // namespace gossamer
