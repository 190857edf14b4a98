#pragma once

#include <string>

namespace gossamer {

/// The network device by which packets go to the other side of a connection, as /sys/class/net names it. Empty if they
/// stay on this host, if the device has no IP address of its own, and if the system does not say.
std::string local_device(int socket);

}  // namespace gossamer
