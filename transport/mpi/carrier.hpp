#pragma once

#include <memory>
#include <string>

#include "gossamer/gossamer.h"
#include "transport/carrier.hpp"

namespace gossamer {

/// The transport `mpi` for the rank with this number. Collective. `remark` ends the first line of an endpoint's
/// description. Throws `system` if messages.open fails.
std::shared_ptr<Carrier> mpi_carrier(const goss_messages& messages, int rank, double timeout_seconds,
                                     std::string remark);

}  // namespace gossamer
