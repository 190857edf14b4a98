#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace gossamer::ucx {

/// A port of an RDMA device, as the kernel shows it.
struct RdmaPort {
  std::string device;      ///< "mlx5_0"
  std::string name;        ///< as UCX writes it: "mlx5_0:1"
  std::string state;       ///< "ACTIVE" if the port has a link; else "DOWN", "INIT" or "ARMED"
  std::string link_layer;  ///< "InfiniBand" or "Ethernet"
  int gigabits = 0;        ///< the link's rate, for each second
  bool is_mlx5 = false;    ///< UCX has transports of its own for the adapters of this driver

  [[nodiscard]] bool is_active() const noexcept { return state == "ACTIVE"; }
};

/// All ports, sorted by name.
std::vector<RdmaPort> rdma_ports(const std::string& system = "/sys");
/// The IP devices that stand on a port: those of IP over InfiniBand, or the Ethernet devices, bonds and VLANs of RoCE.
std::vector<std::string> ip_devices_of(const RdmaPort& port, const std::string& system = "/sys");
/// Why this process cannot open the port's device; empty if it can.
std::string why_not_open(const RdmaPort& port, const std::string& system = "/sys", const std::string& files = "/dev");
/// A value of UCX_NET_DEVICES with its ranges written out: "mlx5_0:1,mlx5_1:1" for "mlx5_[0-1]:1".
std::string without_ranges(std::string_view devices);
/// What a value of UCX_NET_DEVICES says about TCP; empty if the value names only RDMA ports. A site has one value for
/// all hosts, so the value may name ports that this host lacks.
std::string devices_for_tcp(std::string_view devices, const std::string& system = "/sys");
/// Whether a network device is a bridge, as Docker's and those of virtual machines are.
bool is_bridge(const std::string& device, const std::string& system = "/sys");
/// The network devices that have a link and an IPv4 address, but for the loopback.
std::vector<std::string> running_devices();
/// Throws `argument` unless all devices, joined by commas, are network or RDMA devices of this machine.
void expect_devices(std::string_view devices);

}  // namespace gossamer::ucx
