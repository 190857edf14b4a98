#include <array>

#include "transport/site.hpp"
#include "transport/ucx/open.hpp"

namespace gossamer {
namespace {

constexpr std::array kUcxKeys = {
    Key{"tls", "auto",
        "UCX's transports, joined as in tls=self+tcp. auto: UCX_TLS if that is set, or else shared memory within a "
        "host and the network between hosts"},
    Key{"cma", "off",
        "whether ranks of a host read each other's memory under tls=auto: on or off. That is faster on some machines, "
        "but UCX ends the process when a neighbour dies"},
};

std::unique_ptr<Endpoint> open_ucx(const Options& options, const EndpointContext& context) {
  if (!lack_of_ucx().empty()) {
    fail(Status::unsupported, "transport ucx: ", lack_of_ucx(), ". transport=auto and transport=tcp work without UCX");
  }
  return ucx::open_endpoint(options, context);
}

}  // namespace

TransportEntry ucx_entry() noexcept {
  return {"ucx", "UCX tag messages: shared memory within a host, TCP or RDMA between hosts", kUcxKeys, open_ucx, false};
}

}  // namespace gossamer
