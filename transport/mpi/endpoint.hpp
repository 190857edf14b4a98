#pragma once

#include <memory>
#include <string>

#include "transport/mpi/channel.hpp"
#include "transport/transport.hpp"

namespace gossamer::mpi {

/// Opens the channel's next endpoint, which the channel must outlive. `remark` ends the first line of describe().
std::unique_ptr<Endpoint> open_endpoint(Channel& channel, const EndpointContext& context, std::string remark);

}  // namespace gossamer::mpi
