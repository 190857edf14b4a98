#include "tools/simulate/network.hpp"

#include <algorithm>
#include <utility>

namespace gossamer::simulation {

double Network::Lane::take(double now, double bytes) noexcept {
  const double first_byte = std::max(now, free_from);
  free_from = first_byte + bytes / bytes_per_second;
  return first_byte;
}

Network::Network(Scheduler& scheduler, const Cluster& cluster)
    : scheduler_(scheduler),
      cluster_(cluster),
      within_hosts_(static_cast<std::size_t>(cluster.ranks), Lane{kAssumedWithinHost.bytes_per_second}),
      hosts_(static_cast<std::size_t>(cluster.hosts()), Duplex(cluster.link.bytes_per_second)),
      racks_(static_cast<std::size_t>(cluster.racks()), Duplex(cluster.uplink_bytes_per_second)) {}

double Network::send(int from, int to, std::size_t bytes, std::function<void()> arrive) {
  const auto host = [this](int rank) { return &hosts_[static_cast<std::size_t>(cluster_.host_of(rank))]; };
  const auto rack = [this](int rank) { return &racks_[static_cast<std::size_t>(cluster_.rack_of(rank))]; };
  const bool is_near = host(from) == host(to);
  Lane& out = is_near ? within_hosts_[static_cast<std::size_t>(from)] : host(from)->out;
  const double latency = (is_near ? kAssumedWithinHost : cluster_.link).latency_seconds;
  const double first_byte = out.take(scheduler_.seconds(), static_cast<double>(bytes));
  Trip trip{{}, static_cast<double>(bytes), out.free_from + latency, std::move(arrive)};
  if (!is_near) trip.lanes = {&host(to)->in};
  if (rack(from) != rack(to)) trip.lanes = {&rack(from)->out, &rack(to)->in, &host(to)->in};
  go_on(first_byte + latency, std::move(trip));
  return out.free_from;
}

void Network::set_rate(int rank, double bytes_per_second) noexcept {
  Duplex& link = hosts_[static_cast<std::size_t>(cluster_.host_of(rank))];
  link.out.bytes_per_second = link.in.bytes_per_second = bytes_per_second;
}

void Network::go_on(double time, Trip trip) {
  if (trip.lanes.front() == nullptr) return scheduler_.at(trip.last_byte, std::move(trip.arrive));
  scheduler_.at(time, [this, moving = std::move(trip)]() mutable { pass_lane(std::move(moving)); });
}

void Network::pass_lane(Trip trip) {
  Lane& lane = *trip.lanes.front();
  trip.lanes = {trip.lanes[1], trip.lanes[2]};
  const double first_byte = lane.take(scheduler_.seconds(), trip.bytes);
  trip.last_byte = std::max(trip.last_byte, lane.free_from);
  go_on(first_byte, std::move(trip));
}

}  // namespace gossamer::simulation
