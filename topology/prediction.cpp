#include "topology/prediction.hpp"

#include <algorithm>
#include <cmath>

namespace gossamer {
namespace {

// What `busy_` holds for each rank. The times of a host and of a rack are with its lowest rank.
enum Port : std::size_t { out_of_rank, into_rank, out_of_host, into_host, out_of_rack, into_rack, ports };

// See Mixer.
constexpr double kGossipMessageBytes = 64 * 1024;
constexpr double kGossipMessagesAhead = 4;

/// A message at the way into its receiver's host.
struct Arrival {
  double first_byte = 0;
  double seconds = 0;
  std::size_t host = 0;
};

/// The time until one message of each edge has arrived. Each rank sends to its receivers in the order of their ranks.
/// So several messages may reach a host at once, after its way in has been idle.
double seconds_in_queues(const Topology& topology, std::uint64_t round, const Links& links, double bytes) {
  std::vector<double> free_from(static_cast<std::size_t>(topology.size()));  // by host
  std::vector<Arrival> arrivals;
  for (int rank = 0; rank < topology.size(); ++rank) {
    const auto host = static_cast<std::size_t>(links.first_of_host(rank));
    for (const Edge& edge : topology.at(rank, round).out) {
      const auto other = static_cast<std::size_t>(links.first_of_host(edge.rank));
      if (other == host) continue;
      const Link& link = links.between(rank, edge.rank);
      arrivals.push_back({free_from[host] + link.latency_seconds, bytes / link.bytes_per_second, other});
      free_from[host] += arrivals.back().seconds;
    }
  }
  std::sort(arrivals.begin(), arrivals.end(),
            [](const Arrival& a, const Arrival& b) { return a.first_byte < b.first_byte; });
  std::fill(free_from.begin(), free_from.end(), 0.0);
  for (const Arrival& each : arrivals) {
    free_from[each.host] = std::max(free_from[each.host], each.first_byte) + each.seconds;
  }
  return *std::max_element(free_from.begin(), free_from.end());
}

}  // namespace

ContentionModel::ContentionModel(const Links& links, std::size_t ranks) : links_(links), busy_(ranks * ports, 0) {}

void ContentionModel::send(int from, int to, double bytes) {
  const Link& link = links_.between(from, to);
  const double seconds = bytes / link.bytes_per_second;
  const auto busy = [this](int rank, Port port) -> double& {
    return busy_[static_cast<std::size_t>(rank) * ports + port];
  };
  latency_seconds_ = std::max(latency_seconds_, link.latency_seconds);
  busy(from, out_of_rank) += seconds;
  busy(to, into_rank) += seconds;
  const int host = links_.first_of_host(from);
  const int other = links_.first_of_host(to);
  if (host == other) return;
  busy(host, out_of_host) += seconds;
  busy(other, into_host) += seconds;
  const int rack = links_.first_of_rack(from);
  const int other_rack = links_.first_of_rack(to);
  if (rack == other_rack) return;
  busy(rack, out_of_rack) += seconds;
  busy(other_rack, into_rack) += seconds;
}

double ContentionModel::busy_seconds() const {
  return *std::max_element(busy_.begin(), busy_.end());
}

double shared_memory_seconds(double bytes, std::size_t sharing) noexcept {
  if (sharing == 1) return 0;
  return 2 * kAssumedWithinHost.seconds(bytes - bytes / static_cast<double>(sharing));
}

// A payload goes as several messages, of which only a few are under way. The first message of each edge takes `first`.
// Each further message waits for the busiest link, or for the arrival of an earlier message.
double gossip_round_seconds(const Topology& topology, std::uint64_t round, const Links& links, double bytes,
                            std::size_t sharing) {
  const auto shares = static_cast<double>(sharing);
  const double messages = std::max(std::ceil(bytes / shares / kGossipMessageBytes), 1.0);  // of a share
  const double message = bytes / shares / messages;
  ContentionModel contention(links, static_cast<std::size_t>(topology.size()));
  for (int rank = 0; rank < topology.size(); ++rank) {
    for (const Edge& edge : topology.at(rank, round).out) contention.send(rank, edge.rank, message);
  }
  const double busy = contention.busy_seconds();
  const double first = std::max(contention.seconds(), seconds_in_queues(topology, round, links, message));
  const double waits = std::floor((messages - 1) / kGossipMessagesAhead);
  const double waiting = std::max(contention.seconds() - kGossipMessagesAhead * shares * busy, 0.0);
  return first + (shares * messages - 1) * busy + waits * waiting + shared_memory_seconds(bytes, sharing);
}

}  // namespace gossamer
