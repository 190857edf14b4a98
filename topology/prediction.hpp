#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "topology/links.hpp"

namespace gossamer {

/// Predicts the time of messages that are sent at once. A message keeps its sender and its receiver busy for bytes /
/// bandwidth; between hosts also the sender's host on its way out and the receiver's host on its way in, and between
/// racks likewise the racks. All messages have arrived after the largest latency plus the time of whatever is busy
/// longest.
class ContentionModel {
 public:
  ContentionModel(const Links& links, std::size_t ranks);

  void send(int from, int to, double bytes);
  [[nodiscard]] double latency_seconds() const noexcept { return latency_seconds_; }
  [[nodiscard]] double busy_seconds() const;
  [[nodiscard]] double seconds() const { return latency_seconds_ + busy_seconds(); }

 private:
  const Links& links_;
  double latency_seconds_ = 0;
  std::vector<double> busy_;  // seconds for which each rank, host and rack sends, and receives
};

/// Predicts the time in which each of `sharing` ranks reads the others' values of its share, and later their shares.
double shared_memory_seconds(double bytes, std::size_t sharing) noexcept;

/// Predicts the time of a gossip round in which each rank sends `bytes` to each of its receivers. If `sharing` is more
/// than 1, then `topology` and `links` are those of hosts, and so many ranks of each host mix a share each.
double gossip_round_seconds(const Topology& topology, std::uint64_t round, const Links& links, double bytes,
                            std::size_t sharing = 1);

}  // namespace gossamer
