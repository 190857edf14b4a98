#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "transport/rdma.hpp"
#include "transport/site.hpp"
#include "transport/ucx/c_defaults.hpp"
#include "transport/ucx/devices.hpp"
#include "transport/ucx/locked_memory.hpp"
#include "transport/ucx/open.hpp"
#include "transport/ucx/own_settings.hpp"
#include "transport/ucx/tls.hpp"

namespace gossamer {
namespace {

using ucx::RdmaPort;

bool is_name_of(std::string_view name, const RdmaPort& port) {
  return name == port.name || name == port.device;
}

/// The ports that a list of devices selects. In `interface=` an IP device stands for its port. In UCX_NET_DEVICES it
/// stands for TCP, as it does for every other program that uses UCX.
std::vector<RdmaPort> selected(std::vector<RdmaPort> ports, std::string_view devices, bool is_interface) {
  if (devices.empty()) return ports;
  const bool negated = devices.starts_with('^');
  const std::vector<std::string_view> names = split(devices.substr(negated ? 1 : 0), ',');
  std::erase_if(ports, [&](const RdmaPort& port) {
    const std::vector<std::string> ip_devices = is_interface ? ucx::ip_devices_of(port) : std::vector<std::string>();
    return negated == std::ranges::any_of(names, [&](std::string_view name) {
             return is_name_of(name, port) || std::ranges::find(ip_devices, name) != ip_devices.end();
           });
  });
  return ports;
}

/// Takes out the ports on which `tls` leaves no RDMA. Returns an obstacle if the user may not have meant that.
std::string drop_excluded(std::vector<RdmaPort>& ports, const std::string& tls, const std::string& setting) {
  std::string obstacle;
  std::erase_if(ports, [&](const RdmaPort& port) {
    const ucx::RdmaTransports left(tls, port.is_mlx5);
    if (left.for_data.empty()) return tls.starts_with('^');  // Else open_probes() names what the port lacks.
    if (left.datagrams.empty() && port.is_active()) {
      obstacle = sentence(setting, " leaves out the datagrams that set RDMA up; take the names with :aux out of it");
    }
    return left.datagrams.empty();
  });
  return obstacle;
}

/// The locked memory for a communicator that may use any of the active ports.
std::uint64_t locked_bytes_of(const std::vector<RdmaPort>& ports, const std::string& tls) {
  std::size_t transports = 0;
  std::size_t probes = 0;
  for (const RdmaPort& port : ports) {
    if (!port.is_active()) continue;
    const ucx::RdmaTransports opened(tls, port.is_mlx5);
    transports = std::max(transports, opened.count());
    probes += opened.datagrams.size();
  }
  return ucx::locked_bytes_for(transports, probes);
}

/// Empty if there is enough locked memory.
std::string lack_of_locked_memory(const ucx::LockedMemory& memory, std::uint64_t needed) {
  if (!memory.limit_bytes || *memory.limit_bytes >= memory.pinned_bytes + needed) return {};
  return sentence("ulimit -l allows ", *memory.limit_bytes / 1024, " KiB of locked memory",
                  memory.pinned_bytes > 0 ? sentence(", of which ", memory.pinned_bytes / 1024, " KiB are taken") : "",
                  ", and a communicator needs ", needed / 1024,
                  " KiB; set ulimit -l unlimited (LimitMEMLOCK=infinity for slurmd, docker run --ulimit memlock=-1)");
}

/// Fills in the ports and the obstacle. `is_expected`: a lack of ports needs an explanation.
void take_ports(RdmaOffer& offer, const std::vector<RdmaPort>& ports, bool is_expected, bool is_successor) {
  std::string obstacle;
  for (const RdmaPort& port : ports) {
    offer.slots.push_back({port.name, port.gigabits});
    if (!port.is_active()) continue;
    const std::string closed = lack_of_ucx().empty() ? ucx::why_not_open(port) : std::string(lack_of_ucx());
    if (closed.empty()) offer.ports.push_back(port.name);
    if (!closed.empty()) obstacle = sentence("port ", port.name, " has a link, but ", closed);
  }
  if (!offer.ports.empty()) {
    ucx::LockedMemory memory = ucx::LockedMemory::read();
    if (is_successor) memory.pinned_bytes = 0;  // the room for one communicator holds the queues of two
    offer.copies = memory.limit_bytes.has_value();
    obstacle = lack_of_locked_memory(memory, locked_bytes_of(ports, offer.tls));
    if (!obstacle.empty()) offer.ports.clear();
  } else if (obstacle.empty() && is_expected) {
    obstacle = ports.empty() ? "its host has no such RDMA port; gossamer info lists the ports"
                             : sentence("port ", ports.front().name, " is ", ports.front().state,
                                        "; check its cable, and on InfiniBand the subnet manager");
  }
  offer.obstacle = obstacle;
}

}  // namespace

RdmaOffer RdmaOffer::read(const Spec& transport, const std::string& interface, bool is_successor,
                          std::string_view way_to_mpi) {
  RdmaOffer offer;
  if (transport.name != "auto" && transport.name != "ucx") return offer;
  const ucx::CDefaults defaults;
  const auto own = ucx::OwnSettings::remembered();
  const Options options("transport " + transport.name, transport, find_transport(transport.name).keys);
  const bool has_key = transport.name == "ucx" && options.given("tls");
  offer.tls = has_key ? options.text("tls") : own.chosen("TLS", "all");
  if (offer.tls.empty() || offer.tls == "auto") offer.tls = "all";
  const std::string tls_setting = sentence(has_key ? "tls=" : "UCX_TLS=", offer.tls);
  std::ranges::replace(offer.tls, '+', ',');
  if (!ucx::includes_rdma(offer.tls)) return offer;
  const std::vector<RdmaPort> all = ucx::rdma_ports();
  std::vector<RdmaPort> allowed = all;
  const std::string exclusion = drop_excluded(allowed, offer.tls, tls_setting);
  if (allowed.empty() && !all.empty() && exclusion.empty()) return offer;
  offer.allows_tcp = ucx::includes_tcp(offer.tls);
  offer.allows_memory = ucx::includes_shared_memory(offer.tls);

  const std::string devices = interface.empty() ? own.chosen("NET_DEVICES", "all") : interface;
  const std::string for_tcp = interface.empty() ? ucx::devices_for_tcp(devices) : without_rdma_ports(devices);
  if (!devices.empty() && !devices.starts_with('^') && for_tcp.empty()) {
    offer.asked_for = sentence(interface.empty() ? "UCX_NET_DEVICES=" : "interface=", devices);
  } else if (!offer.allows_tcp) {
    offer.asked_for = tls_setting;
  }
  std::vector<RdmaPort> ports = selected(allowed, ucx::without_ranges(devices), !interface.empty());
  // Hosts may name their adapters in different orders, and Ethernet beside InfiniBand is often for administration.
  std::stable_partition(ports.begin(), ports.end(),
                        [](const RdmaPort& port) { return port.link_layer == "InfiniBand"; });
  take_ports(offer, ports, !offer.asked_for.empty() || (!devices.empty() && !ports.empty()), is_successor);
  const auto active = std::ranges::find_if(all, &RdmaPort::is_active);
  if (!interface.empty() && ports.empty() && active != all.end()) {
    offer.obstacle =
        sentence("interface=", interface, " has no RDMA port; name a port that has a link, such as ", active->name);
  }
  if (ports.empty() && !exclusion.empty()) offer.obstacle = exclusion;
  const ForeignFabric fabric = ForeignFabric::find();
  if (fabric.kind == ForeignFabric::Kind::none) return offer;
  offer.foreign_obstacle = sentence("its host has ", fabric.title, ", which only transport=mpi can use; ", way_to_mpi);
  if (fabric.needs_mpi() && (fabric.kind == ForeignFabric::Kind::efa || !offer.is_relevant())) {
    offer.ports.clear();
    offer.slots.clear();
    offer.obstacle = offer.foreign_obstacle;
  }
  return offer;
}

std::vector<std::unique_ptr<Endpoint>> RdmaOffer::open_probes(int peers) {
  std::vector<std::unique_ptr<Endpoint>> probes;
  for (const std::string& port : std::exchange(ports, {})) {
    try {
      probes.push_back(ucx::open_probe(port, tls, peers));
      ports.push_back(port);
    } catch (const Error&) {  // as for iWARP, or for all ports if UCX was built without verbs
      obstacle = sentence("UCX cannot use port ", port, tls == "all" ? "" : " by the transports " + tls,
                          "; ucx_info -d must list the port, which takes a UCX that ",
                          "was built with verbs, and the adapter's driver (ibverbs-providers)");
      if (!foreign_obstacle.empty()) obstacle = foreign_obstacle;
    }
  }
  if (!ports.empty()) obstacle.clear();
  return probes;
}

void RdmaOffer::keep_one_port(std::string port) {
  if (port.empty() && !ports.empty()) port = ports.front();
  std::erase_if(ports, [&](const std::string& each) { return each != port; });
  std::erase_if(slots, [&](const RdmaSlot& each) { return each.port != port; });
}

std::string without_rdma_ports(std::string_view devices) {
  if (devices.empty() || devices.starts_with('^')) return std::string(devices);
  const std::vector<RdmaPort> ports = ucx::rdma_ports();
  std::vector<std::string> others;
  for (const std::string_view name : split(devices, ',')) {
    if (std::ranges::find(ports, name.substr(0, name.find(':')), &RdmaPort::device) == ports.end()) {
      others.emplace_back(name);
    }
  }
  return join(others, ",");
}

std::string describe_rdma() {
  const std::vector<RdmaPort> ports = ucx::rdma_ports();
  std::string text = ports.empty() ? "no ports\n" : "";
  for (const RdmaPort& port : ports) {
    const std::string ip_devices = join(ucx::ip_devices_of(port));
    const std::string closed = ucx::why_not_open(port);
    text += sentence("port ", port.name, ": ", port.state, ", ", port.link_layer,
                     ip_devices.empty() ? "" : ", IP devices " + ip_devices, closed.empty() ? "" : "; " + closed, '\n');
  }
  if (const ForeignFabric fabric = ForeignFabric::find(); fabric.needs_mpi()) {
    text += sentence(fabric.title, ": only for transport=mpi\n");
  }
  if (!lack_of_ucx().empty()) return sentence(text, "RDMA needs UCX, but ", lack_of_ucx());
  const ucx::LockedMemory memory = ucx::LockedMemory::read();
  if (!memory.limit_bytes) return text + "locked memory (ulimit -l): unlimited";
  text += sentence("locked memory (ulimit -l): ", *memory.limit_bytes / 1024, " KiB");
  if (std::ranges::none_of(ports, &RdmaPort::is_active)) return text;
  const std::uint64_t needed = locked_bytes_of(ports, "all");
  if (lack_of_locked_memory(memory, needed).empty()) return text + "; RDMA copies all messages, unless it is unlimited";
  return sentence(text, "; too little for RDMA, which needs ", needed / 1024, " KiB");
}

}  // namespace gossamer
