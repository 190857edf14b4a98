#pragma once

#include <memory>
#include <string>

#include "transport/transport.hpp"

namespace gossamer::mpi {

class Channel;

/// How MPI probably reaches other hosts.
enum class Network { tcp, tcp_of_open_mpi, rdma };

struct EndpointSettings {
  Network network = Network::tcp;
  std::string remark;  ///< The first line of describe() ends with this text.
};

/// Opens the channel's next endpoint, which the channel must outlive.
std::unique_ptr<Endpoint> open_endpoint(Channel& channel, const EndpointContext& context, EndpointSettings settings);

}  // namespace gossamer::mpi
