#include "lib/team/own_listener.hpp"

#include "lib/membership/failure_detector.hpp"
#include "transport/rdma.hpp"
#include "transport/site.hpp"
#include "transport/tcp/handshake.hpp"
#include "transport/tcp/settings.hpp"

namespace gossamer {
namespace {

/// Other transports have no keys for TCP, and obey the site.
tcp::Settings tcp_settings_of(const Config& config) {
  const Spec spec = Spec::parse(config.transport);
  const Options options("transport tcp", spec.name == "tcp" ? spec : Spec(), tcp::Settings::keys());
  return {options, {.interface = without_rdma_ports(config.interface)}};
}

bool may_take_tcp(const Config& config) {
  const std::string name = Spec::parse(config.transport).name;
  return name == "tcp" || (name == "auto" && Site::read(config.interface).reason_for_ucx.empty());
}

}  // namespace

group::Identity identity_for(const Config& config) {
  group::Identity self;
  self.secret = config.secret;
  self.encrypts_data = config.encrypt != Encrypt::off;
  self.log = Log(-1, config.log);
  self.has_fixed_ranks = !config.shrinks;
  self.trusts_closes = !config.needs_majority;
  const std::vector<std::string> devices = tcp_settings_of(config).devices;
  if (!devices.empty() && may_take_tcp(config)) self.data_contact = tcp::contact_on(devices, 0);
  return self;
}

std::shared_ptr<group::NodeListener> open_listener_of_rank(const Config& config) {
  const PortRange ports = may_take_tcp(config) ? tcp_settings_of(config).ports : PortRange();
  return std::make_shared<group::NodeListener>(identity_for(config), tcp::listen_on_one_of(ports), config.interface,
                                               FailureDetector::kVanishedSeconds);
}

}  // namespace gossamer
