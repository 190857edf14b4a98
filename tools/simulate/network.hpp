#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <vector>

#include "tools/simulate/cluster.hpp"
#include "tools/simulate/scheduler.hpp"

namespace gossamer::simulation {

/// Says when messages arrive. A message passes the link out of its host and the link into the receiver's host. Between
/// racks it also passes the two racks' uplinks. A link carries one message after the other, in the order of their
/// arrival, and passes the first bytes on before the last bytes have come. Switches have no limits, and lose nothing.
/// Within a host each rank sends as kAssumedWithinHost says.
class Network {
 public:
  /// Both arguments must outlive the network.
  Network(Scheduler& scheduler, const Cluster& cluster);

  /// Sends a message from rank to rank now. `arrive` is the event of its last byte's arrival. Returns the time at which
  /// the last byte will have left the sender.
  double send(int from, int to, std::size_t bytes, std::function<void()> arrive);
  /// Gives the link of the rank's host another rate, each way, for the messages from now on.
  void set_rate(int rank, double bytes_per_second) noexcept;

 private:
  /// One direction of a link.
  struct Lane {
    double bytes_per_second = 0;
    double free_from = 0;

    /// Queues a message whose first byte comes now. Returns the time at which that byte passes.
    double take(double now, double bytes) noexcept;
  };
  struct Duplex {
    explicit Duplex(double bytes_per_second) noexcept : out{bytes_per_second}, in{bytes_per_second} {}
    Lane out;
    Lane in;
  };
  /// A message that has left its sender.
  struct Trip {
    std::array<Lane*, 3> lanes;  // They are still to be passed. Those at the end may be null.
    double bytes;
    double last_byte;  // The last byte cannot arrive earlier.
    std::function<void()> arrive;
  };

  /// Plans that the first byte reaches the trip's next lane at that time.
  void go_on(double time, Trip trip);
  void pass_lane(Trip trip);

  Scheduler& scheduler_;
  const Cluster& cluster_;
  std::vector<Lane> within_hosts_;  // By sender.
  std::vector<Duplex> hosts_;
  std::vector<Duplex> racks_;
};

}  // namespace gossamer::simulation
