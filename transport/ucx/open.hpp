#pragma once

#include <memory>
#include <string>

#include "transport/transport.hpp"

/// UCX's endpoints, for sources that do without UCX's headers. lack_of_ucx() must be empty.
namespace gossamer::ucx {

/// An endpoint of the transport `ucx`, by shared memory and TCP. Throws `argument` and `system`.
std::unique_ptr<Endpoint> open_endpoint(const Options& options, const EndpointContext& context);
/// See RdmaOffer::open_probes(). Throws `system` unless UCX can use the port by one of the transports in `tls`.
std::unique_ptr<Endpoint> open_probe(const std::string& port, const std::string& tls, int peers);

}  // namespace gossamer::ucx
