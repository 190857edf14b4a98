#pragma once

#include <cstdint>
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
/// The first call loads UCX. If that call throws for lack of memory, the next one tries again.
std::string_view lack_of_ucx();

/// What a rank reserves in /dev/shm when it opens an endpoint of UCX with shared memory, by the library's defaults.
inline constexpr std::uint64_t kSharedMemoryBytes = std::uint64_t{2} << 20;
/// Why so many ranks of this host cannot have UCX's queues in shared memory, and the cure. Empty if they can.
std::string lack_of_shared_memory(std::size_t ranks);

/// A fast network that MPI can use, and UCX hardly or not at all.
struct ForeignFabric {
  enum class Kind : std::uint8_t { none, omni_path, efa, slingshot };
  /// Looks at this host's devices. `system` is where the kernel shows them.
  static ForeignFabric find(const std::string& system = "/sys");

  /// UCX has no transport for Slingshot, and none for EFA that can wake a sleeping rank. Omni-Path has slow verbs.
  [[nodiscard]] bool needs_mpi() const noexcept { return kind == Kind::efa || kind == Kind::slingshot; }

  Kind kind = Kind::none;
  std::string title;  ///< with the first device, as in "Slingshot (cxi0)"
};
/// Whether this host has any adapter for RDMA, whether or not UCX can use it.
bool has_rdma_device();

}  // namespace gossamer
