#include "transport/ucx/open.hpp"

#include "transport/rdma.hpp"
#include "transport/ucx/endpoint.hpp"
#include "transport/ucx/log.hpp"
#include "transport/ucx/tls.hpp"

namespace gossamer {

std::unique_ptr<Endpoint> open_rdma(const EndpointContext& context) {
  return std::make_unique<ucx::UcxEndpoint>(context, [&] { return ucx::make_rdma_settings(context); });
}

namespace ucx {
namespace {

/// Throws unless the port has one of the transports that the user allows, as an adapter without `dc` has not.
void expect_transports(const std::string& tls, const std::string& port) {
  const Silence silence(true);
  EndpointContext context;
  context.rdma = {.ports = {port}, .tls = tls, .copies = true, .peers = {0}, .witnesses = {}};
  const std::unique_ptr<Endpoint> endpoint = open_rdma(context);
  endpoint->connect(0, endpoint->address(), true);
}

}  // namespace

std::unique_ptr<Endpoint> open_endpoint(const Options& options, const EndpointContext& context) {
  return std::make_unique<UcxEndpoint>(context, [&] { return make_settings(options, context); });
}

std::unique_ptr<Endpoint> open_probe(const std::string& port, const std::string& tls, int peers) {
  if (RdmaTransports(tls).for_data.empty()) fail(Status::system, "UCX_TLS=", tls, " has no RDMA for messages");
  if (tls != "all") expect_transports(tls, port);
  const EndpointContext context{.size = peers, .interface = {}};
  return std::make_unique<UcxEndpoint>(context, [&] { return make_probe_settings(port, tls); });
}

}  // namespace ucx
}  // namespace gossamer
