#pragma once

#include "topology/links.hpp"

namespace gossamer::simulation {

/// The machine that is simulated. Consecutive ranks share a host, and consecutive hosts share a rack.
struct Cluster {
  int ranks = 1;
  int ranks_per_host = 1;
  Link link = {2e-6, 12.5e9};          ///< The latency is that between two hosts. Each host has the rate, each way.
  int hosts_per_rack = 0;              ///< 0: there are no racks.
  double uplink_bytes_per_second = 0;  ///< Each rack has this rate to the other racks, each way.

  [[nodiscard]] int host_of(int rank) const noexcept { return rank / ranks_per_host; }
  [[nodiscard]] int rack_of(int rank) const noexcept { return hosts_per_rack > 0 ? host_of(rank) / hosts_per_rack : 0; }
  [[nodiscard]] int hosts() const noexcept { return host_of(ranks - 1) + 1; }
  [[nodiscard]] int racks() const noexcept { return rack_of(ranks - 1) + 1; }
};

}  // namespace gossamer::simulation
