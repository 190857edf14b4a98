#include "topology/diagnostics.hpp"

#include <algorithm>
#include <cmath>
#include <limits>

#include "topology/all_reduce_prediction.hpp"
#include "topology/prediction.hpp"
#include "topology/random.hpp"

namespace gossamer {
namespace {

constexpr double kReduction = 1000;
constexpr double kNoGap = 1e-12;      // a smaller gap is 0 but for rounding
constexpr double kConsensus = 1e-10;  // the most by which values near 1 differ that are equal but for rounding

// Push-sum of one value per rank. Where the columns of the mixing matrices sum to 1 but the rows do not, the ratios of
// values to weights become equal, not the values.
struct Gossip {
  std::vector<double> values;
  std::vector<double> weights;

  explicit Gossip(int size) : values(static_cast<std::size_t>(size)), weights(values.size(), 1) {
    Random random(0, "diagnosis");
    for (double& value : values) value = to_unit(random());
  }
  void mix(const Topology& topology, std::uint64_t round) {
    const Gossip before = *this;
    for (int rank = 0; rank < topology.size(); ++rank) {
      const auto i = static_cast<std::size_t>(rank);
      const Neighbourhood around = topology.at(rank, round);
      values[i] *= around.self_weight;
      weights[i] *= around.self_weight;
      for (const Edge& edge : around.in) {
        values[i] += edge.weight * before.values[static_cast<std::size_t>(edge.rank)];
        weights[i] += edge.weight * before.weights[static_cast<std::size_t>(edge.rank)];
      }
    }
  }
  [[nodiscard]] bool agrees() const {
    const auto ratio = [this](std::size_t i) { return values[i] / weights[i]; };
    for (std::size_t i = 1; i < values.size(); ++i) {
      if (!(std::abs(ratio(i) - ratio(0)) <= kConsensus)) return false;
    }
    return true;
  }
};

// Gossip makes any values equal in the round in which it makes random ones equal.
double rounds_until_exact(const Topology& topology) {
  Gossip gossip(topology.size());
  const std::uint64_t limit = static_cast<std::uint64_t>(topology.size()) * topology.period();
  std::uint64_t round = 0;
  for (; round < limit && !gossip.agrees(); ++round) gossip.mix(topology, round);
  return static_cast<double>(round);
}

double rounds_until_reduced(double gap) {
  if (gap <= kNoGap) return std::numeric_limits<double>::infinity();
  return std::ceil(std::log(kReduction) / -std::log1p(-gap));
}

void widen(Range& range, std::size_t value) {
  range.least = std::min(range.least, value);
  range.most = std::max(range.most, value);
}

void count_rounds(const Topology& topology, const GossipJob& job, Diagnosis& result) {
  const auto period = static_cast<double>(topology.period());
  const double share = 1 / (period * static_cast<double>(topology.size()));
  result.in_degree.least = result.out_degree.least = std::numeric_limits<std::size_t>::max();
  for (std::uint64_t round = 0; round < topology.period(); ++round) {
    for (int rank = 0; rank < topology.size(); ++rank) {
      const Neighbourhood around = topology.at(rank, round);
      widen(result.in_degree, around.in.size());
      widen(result.out_degree, around.out.size());
      result.bytes_per_round += static_cast<double>(around.out.size()) * job.payload_bytes * share;
    }
  }
}

void count_steps(const Topology& topology, Diagnosis& result) {
  for (const Dimension& dimension : topology.dimensions()) {
    result.all_reduce_steps += 2 * (dimension.direct ? 1 : dimension.size - 1);
  }
}

}  // namespace

double round_seconds(const Topology& topology, const GossipJob& job) {
  double seconds = 0;
  for (std::uint64_t round = 0; round < topology.period(); ++round) {
    seconds += gossip_round_seconds(topology, round, job.links, job.payload_bytes, job.sharing);
  }
  return seconds / static_cast<double>(topology.period());
}

double all_reduce_seconds(const Topology& topology, const GossipJob& job) {
  const AllReducePrediction prediction(topology.dimensions(), topology.order(), job.links, job.sharing);
  return prediction.seconds(stages_of(topology.dimensions(), topology.order(), job.links), {job.payload_bytes});
}

Diagnosis diagnose(const Topology& topology, const GossipJob& job) {
  Diagnosis result;
  result.spectral_gap = topology.spectral_gap();
  result.least_eigenvalue = topology.least_eigenvalue();
  result.exact = result.spectral_gap > 1 - kNoGap;
  result.rounds = result.exact ? rounds_until_exact(topology) : rounds_until_reduced(result.spectral_gap);
  for (int rank = 0; rank < topology.size(); ++rank) {
    result.connections = std::max(result.connections, topology.neighbours(rank).size());
  }
  result.diameter = diameter_of(topology);
  count_rounds(topology, job, result);
  count_steps(topology, result);
  result.round_seconds = round_seconds(topology, job);
  result.all_reduce_seconds = all_reduce_seconds(topology, job);
  result.seconds = result.rounds * result.round_seconds;
  return result;
}

}  // namespace gossamer
