#include "transport/tcp/endpoint.hpp"

namespace gossamer {
namespace {

std::unique_ptr<Endpoint> open_tcp(const Options& options, const EndpointContext& context) {
  return std::make_unique<tcp::TcpEndpoint>(options, context);
}

}  // namespace

TransportEntry tcp_entry() noexcept {
  return {"tcp", "TCP connections of the library's own, several to neighbours far away", tcp::Settings::keys(),
          open_tcp, false};
}

}  // namespace gossamer
