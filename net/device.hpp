#pragma once

#include <string>
#include <vector>

#include "net/socket.hpp"

namespace gossamer {

/// A network device of this host has this address.
struct DeviceAddress {
  std::string label;  ///< This is the device's name, or for a second address perhaps a text like "eth0:1".
  unsigned flags;     ///< These are IFF_UP and the like.
  SocketAddress address;

  [[nodiscard]] std::string device() const { return label.substr(0, label.find(':')); }
};

/// Returns the IP addresses of this host, or none if the system does not say. Link-local addresses of IPv6 are left
/// out, since another host would need the number of an interface for them.
std::vector<DeviceAddress> device_addresses();

/// The network device by which packets go to the other side of a connection, as /sys/class/net names it. Empty if they
/// stay on this host, if the device has no IP address of its own, and if the system does not say.
std::string local_device(int socket);

}  // namespace gossamer
