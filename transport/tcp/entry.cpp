#include "transport/tcp/endpoint.hpp"

namespace gossamer {
namespace {

std::unique_ptr<Endpoint> open_tcp(const Options& options, const EndpointContext& context) {
  return std::make_unique<tcp::TcpEndpoint>(options, context);
}

}  // namespace

TransportEntry tcp_entry() noexcept {
  return {"tcp", "the library's own TCP connections. A far neighbour gets several connections", tcp::Settings::keys(),
          open_tcp, false};
}

}  // namespace gossamer
