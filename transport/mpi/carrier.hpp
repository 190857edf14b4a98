#pragma once

#include <memory>

#include "gossamer/gossamer.h"
#include "transport/carrier.hpp"
#include "transport/mpi/endpoint.hpp"

namespace gossamer {

/// The transport `mpi` for the rank with this number. Collective. Throws `system` if messages.open fails.
std::shared_ptr<Carrier> mpi_carrier(const goss_messages& messages, int rank, double timeout_seconds,
                                     mpi::EndpointSettings settings);

}  // namespace gossamer
