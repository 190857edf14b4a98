#include "topology/prediction.hpp"

#include <algorithm>

namespace gossamer {
namespace {

// What `busy_` holds for each rank. The times of a host and of a rack are with its lowest rank.
enum Port : std::size_t { out_of_rank, into_rank, out_of_host, into_host, out_of_rack, into_rack, ports };

/// How much longer than with equal shares the messages between two digits are: the mean of reduce-scatter and
/// all-gather, which overlap, each in another direction of a slow link.
double stretch(const Dimension& dimension, std::size_t digit, std::size_t other) {
  if (dimension.shares.empty()) return 1;
  return static_cast<double>(dimension.size) * (dimension.shares[digit] + dimension.shares[other]) / 2;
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

double ContentionModel::seconds() const {
  return latency_seconds_ + *std::max_element(busy_.begin(), busy_.end());
}

// Reduce-scatter and all-gather: in each dimension a rank has 1 / size of the bytes that it had in the one before.
double all_reduce_seconds(std::span<const Dimension> dimensions, std::span<const int> order, const Links& links,
                          double bytes) {
  double total = 0;
  std::size_t stride = 1;
  for (const Dimension& dimension : dimensions) {
    bytes /= static_cast<double>(dimension.size);
    ContentionModel messages(links, order.size());
    const std::size_t hops = dimension.direct ? dimension.size - 1 : std::min<std::size_t>(dimension.size - 1, 1);
    for (std::size_t position = 0; position < order.size(); ++position) {
      const std::size_t digit = position / stride % dimension.size;
      for (std::size_t hop = 1; hop <= hops; ++hop) {
        const std::size_t other = (digit + hop) % dimension.size;
        messages.send(order[position], order[position + (other - digit) * stride],
                      bytes * stretch(dimension, digit, other));
      }
    }
    total += 2 * static_cast<double>(dimension.direct ? 1 : dimension.size - 1) * messages.seconds();
    stride *= dimension.size;
  }
  return total;
}

}  // namespace gossamer
