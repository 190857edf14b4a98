#pragma once

#include <span>
#include <vector>

#include "lib/bootstrap/bootstrap.hpp"
#include "lib/team/rdma_choice.hpp"

namespace gossamer {

/// Tries which RDMA ports reach each other, by a datagram on each rail to each neighbour on another host, and to the
/// witnesses. A port that has a link may lead to another network, or nowhere. Collective and blocking; returns the
/// reports of all ranks.
///
/// `own`: this rank's report, with nothing reached yet. `context`: for the timeout, and whether memory is shared.
std::vector<RdmaReport> probe_rdma(Bootstrap& bootstrap, RdmaReport own, std::span<const int> neighbours,
                                   std::span<const Place> places, const EndpointContext& context);

}  // namespace gossamer
