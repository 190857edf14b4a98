#pragma once

#include <string>
#include <string_view>

namespace gossamer {

/// What this host offers, and what its site or user has set for UCX, in UCX_* variables or a ucx.conf. All transports
/// obey it. Empty texts and zeros: nothing is set.
struct Site {
  /// `interface`: see EndpointContext; it goes before UCX_NET_DEVICES. Takes about a millisecond.
  static Site read(const std::string& interface);

  std::string ports;             ///< UCX_TCP_PORT_RANGE
  int send_buffer_bytes = 0;     ///< UCX_TCP_SNDBUF
  int receive_buffer_bytes = 0;  ///< UCX_TCP_RCVBUF
  std::string device;            ///< the first of the named network devices that carries IP
  /// Why UCX can do more here than one TCP device, apart from RDMA: "UCX_TLS=tcp,sm", "devices eth0,eth1".
  /// A process without UCX has no such reason.
  std::string reason_for_ucx;
};

/// Why this process has no UCX, and the cure. Empty if the process has UCX. The ranks of a job may differ in that.
std::string_view lack_of_ucx() noexcept;
/// This host's first device of HPE's Slingshot, such as "cxi0", for which UCX has no transport. Empty if there is none.
std::string slingshot_device();

}  // namespace gossamer
