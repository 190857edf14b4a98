#pragma once

#include <vector>

#include "lib/team/rdma_probe.hpp"
#include "lib/team/rdma_rails.hpp"

namespace gossamer {

/// Lets the scouts try the rails, and returns this rank's port. `offers`: of all ranks. Collective and blocking.
RdmaRails::Choice survey_rails(Bootstrap& bootstrap, std::vector<RdmaOffer> offers, const ProbedRanks& ranks,
                               double timeout_seconds);

}  // namespace gossamer
