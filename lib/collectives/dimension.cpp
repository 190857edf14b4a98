#include "lib/collectives/dimension.hpp"

#include <utility>

namespace gossamer {

std::vector<RankDimension> dimensions_of(const Topology& topology, int rank) {
  std::vector<RankDimension> dimensions;
  auto chunks = static_cast<std::size_t>(topology.size());
  for (const Dimension& each : topology.dimensions()) {
    std::vector<int> peers;
    for (std::size_t digit = 0; digit < each.size; ++digit) peers.push_back(topology.peer(rank, each, digit));
    const auto index = static_cast<std::uint32_t>(dimensions.size());
    chunks /= each.size;
    dimensions.push_back({each, topology.digit(rank, each), chunks, index, std::move(peers)});
  }
  return dimensions;
}

std::vector<std::size_t> digits_of(const Topology& topology, int rank) {
  std::vector<std::size_t> digits;
  for (const Dimension& dimension : topology.dimensions()) digits.push_back(topology.digit(rank, dimension));
  return digits;
}

std::vector<int> owners_of(const Topology& topology) {
  std::vector<int> owners(static_cast<std::size_t>(topology.size()));
  for (int rank = 0; rank < topology.size(); ++rank) {
    std::size_t chunk = 0;
    for (const Dimension& each : topology.dimensions()) chunk = chunk * each.size + topology.digit(rank, each);
    owners[chunk] = rank;
  }
  return owners;
}

std::size_t ranks_of(const std::vector<RankDimension>& dimensions) noexcept {
  std::size_t ranks = 1;
  for (const RankDimension& each : dimensions) ranks *= each.size;
  return ranks;
}

std::size_t steps_of(const std::vector<RankDimension>& dimensions) noexcept {
  std::size_t steps = 0;
  for (const RankDimension& each : dimensions) steps += 2 * (each.direct ? 1 : each.size - 1);
  return steps;
}

}  // namespace gossamer
