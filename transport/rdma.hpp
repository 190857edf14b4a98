#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "transport/transport.hpp"

/// RDMA has an endpoint of its own, beside the endpoint of the transport `auto` or `ucx`. So only peers whose ports are
/// known to work get RDMA, and no connection mixes RDMA with shared memory, which UCX cannot close after a failure.
namespace gossamer {

/// The place of a port among the ports that the user allows. A port keeps its slot while the port is down.
struct RdmaSlot {
  std::string port;
  int gigabits = 0;  ///< the link's rate, for each second
};

/// What this host can contribute to RDMA, within what the user has set.
struct RdmaOffer {
  /// `interface`: the configuration's key. `is_successor`: the communicator will replace one that has RDMA. Throws
  /// `argument` for keys that the transport does not have. `way_to_mpi`: see Config.
  static RdmaOffer read(const Spec& transport, const std::string& interface, bool is_successor = false,
                        std::string_view way_to_mpi = "make the communicator from an MPI communicator");

  /// For each port an endpoint that sends datagrams, to find out where the port leads. Takes the ports out of the offer
  /// that UCX cannot use. The endpoints print nothing, and may be destroyed at any time. `peers`: for each endpoint.
  std::vector<std::unique_ptr<Endpoint>> open_probes(int peers);
  /// Takes all other ports out of the offer. An empty `port` stands for the first port.
  void keep_one_port(std::string port = {});
  /// Whether the user may expect RDMA.
  [[nodiscard]] bool is_relevant() const noexcept { return !ports.empty() || !obstacle.empty(); }

  std::vector<std::string> ports;  ///< that have a link and can be opened
  std::vector<RdmaSlot> slots;     ///< of these ports, and of the ports that are down
  /// Why `ports` is empty, and the cure. Empty if there are ports, or if nobody would expect any.
  std::string obstacle;
  std::string tls;        ///< the transports of UCX that the user allows
  std::string asked_for;  ///< the setting that allows nothing but RDMA between hosts, as in "UCX_TLS=rc"; or empty
  std::string foreign_obstacle;  ///< the obstacle if UCX cannot use the ports of a ForeignFabric; or empty
  bool allows_tcp = true;        ///< `tls` does
  bool allows_memory = true;     ///< `tls` allows shared memory
  bool copies = false;           ///< locked memory is limited, so that the program's buffers must not be registered
};

/// A list of network devices, joined by commas, without the RDMA ports.
std::string without_rdma_ports(std::string_view devices);
/// This host's RDMA ports, their states, and the limit of locked memory, for `gossamer info`; several lines.
std::string describe_rdma();

/// An endpoint for the peers in `context.rdma`. Throws `system`.
std::unique_ptr<Endpoint> open_rdma(const EndpointContext& context);
/// Reaches the peers in `context.rdma` by RDMA, and all others by `rest`, which is null if there are no others. Either
/// all ranks of a communicator call this function, or none. Throws `system`.
std::unique_ptr<Endpoint> with_rdma(const EndpointContext& context, std::unique_ptr<Endpoint> rest);

}  // namespace gossamer
