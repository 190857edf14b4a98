// A build without UCX has this source in place of all sources that include transport/ucx/library.hpp.
#include <memory>
#include <string>
#include <string_view>

#include "transport/rdma.hpp"
#include "transport/site.hpp"
#include "transport/ucx/log.hpp"
#include "transport/ucx/open.hpp"
#include "transport/ucx/own_settings.hpp"

namespace gossamer {

std::string_view lack_of_ucx() {
  return "this build of Gossamer has no UCX; install UCX's headers (Debian: libucx-dev), and build Gossamer again";
}

std::unique_ptr<Endpoint> open_rdma(const EndpointContext& /*context*/) {
  fail(Status::internal, lack_of_ucx());
}

namespace ucx {

std::unique_ptr<Endpoint> open_endpoint(const Options& /*options*/, const EndpointContext& /*context*/) {
  fail(Status::internal, lack_of_ucx());
}

std::unique_ptr<Endpoint> open_probe(const std::string& /*port*/, const std::string& /*tls*/, int /*peers*/) {
  fail(Status::internal, lack_of_ucx());
}

std::string printed_settings() {
  return {};
}

void log_to_stderr() {}

}  // namespace ucx
}  // namespace gossamer
