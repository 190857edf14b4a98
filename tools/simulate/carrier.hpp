#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <vector>

#include "tools/simulate/mailbox.hpp"
#include "tools/simulate/network.hpp"
#include "transport/carrier.hpp"

namespace gossamer::simulation {

/// What the endpoints of all ranks share. It must outlive them.
class Fabric {
 public:
  Fabric(Scheduler& ranks, const Cluster& machine)
      : scheduler(ranks),
        cluster(machine),
        network(ranks, machine),
        stations_(static_cast<std::size_t>(machine.ranks)),
        mailboxes_(stations_.size()) {}

  [[nodiscard]] Station& station(int rank) noexcept { return stations_[static_cast<std::size_t>(rank)]; }
  /// The mailbox of the rank's endpoint with that number, from 0. The endpoint need not be open.
  [[nodiscard]] Mailbox& mailbox(int rank, std::size_t endpoint);

  Scheduler& scheduler;
  const Cluster& cluster;
  Network network;

 private:
  std::vector<Station> stations_;
  std::vector<std::deque<Mailbox>> mailboxes_;
};

/// The simulated network, as that rank uses it.
std::shared_ptr<Carrier> make_carrier(Fabric& fabric, int rank);

}  // namespace gossamer::simulation
