#pragma once

#include <memory>

#include "base/idle_hook.hpp"
#include "gossamer/gossamer.h"
#include "transport/carrier.hpp"
#include "transport/mpi/endpoint.hpp"

namespace gossamer {

/// The transport `mpi` for the rank with this number. Collective. Throws `system` if messages.open fails.
std::shared_ptr<Carrier> mpi_carrier(const goss_messages& messages, int rank, double timeout_seconds,
                                     mpi::EndpointSettings settings);

/// For a communicator whose messages do not go by MPI. `messages.progress` is not null. Collective. Throws `system`.
IdleHook mpi_progress(goss_messages messages);

}  // namespace gossamer
