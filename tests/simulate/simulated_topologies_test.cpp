// 256 simulated ranks on every topology: results against sums in double precision, times against the usual formulas.
#include <doctest/doctest.h>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <string>
#include <variant>
#include <vector>

#include "base/error.hpp"
#include "lib/api/guard.hpp"
#include "tests/topology/temporary_graph.hpp"
#include "tools/simulate/world.hpp"

namespace gossamer::test::simulated_topologies_test {
namespace {

using simulation::check;
using simulation::Comm;
using simulation::Rank;
using simulation::World;

constexpr int kRanks = 256;
// On so slow links `auto` measures with short messages, and both latency and bytes matter in all calls.
constexpr Link kLink{1e-3, 0.5e6};
constexpr std::size_t kLong = 32768;  // Values of a sum that is too long for shortcuts.
constexpr std::size_t kShort = 256;

float value_of(int rank, std::size_t index) {
  return 1.0F / static_cast<float>(1 + rank + static_cast<int>(index % 7));
}

/// Makes calls on a new tensor on all ranks, and keeps the time and the results of the last call.
struct TimedCall {
  std::size_t count;
  unsigned calls = 1;
  std::vector<std::vector<float>> values = std::vector<std::vector<float>>(kRanks);
  double seconds = 0;

  template <typename Call>
  void run(Rank& rank, goss_comm* comm, const Call& call) {
    std::vector<float>& own = values[static_cast<std::size_t>(rank.number())];
    own.resize(count);
    goss_tensor* tensor = nullptr;
    check(goss_tensor_create(comm, "tensor", GOSS_FLOAT32, 1, &count, nullptr, &tensor));
    double start = 0;
    for (unsigned made = 0; made < calls; ++made) {
      for (std::size_t i = 0; i < count; ++i) own[i] = value_of(rank.number(), i);
      rank.barrier();
      start = rank.now();
      check(call(tensor, own.data()));
    }
    seconds = std::max(seconds, rank.now() - start);
    rank.barrier();
    goss_tensor_destroy(tensor);
  }
};

goss_status sum(goss_tensor* tensor, float* values) {
  return goss_allreduce(tensor, values, GOSS_SUM);
}

void expect_same_sum(const TimedCall& call) {
  CHECK(std::count(call.values.begin(), call.values.end(), call.values.front()) == kRanks);
  std::vector<double> exact(7);
  for (int rank = 0; rank < kRanks; ++rank) {
    for (std::size_t i = 0; i < exact.size(); ++i) exact[i] += static_cast<double>(value_of(rank, i));
  }
  double error = 0;
  for (std::size_t i = 0; i < call.count; ++i) {
    error = std::max(error, std::abs(static_cast<double>(call.values.front()[i]) / exact[i % 7] - 1));
  }
  CHECK(error < kRanks * 0x1p-24);
}

/// A ring of s ranks takes 2(s − 1) steps, each with an s-th of the bytes (Patarasuk and Yuan, JPDC 2009). In a direct
/// exchange the latencies of these steps may overlap.
void expect_time_of_sum(double seconds, const std::vector<Dimension>& dimensions) {
  double least = 0;
  double most = 0;
  double bytes = kLong * sizeof(float);
  for (const Dimension& dimension : dimensions) {
    const auto size = static_cast<double>(dimension.size);
    bytes /= size;
    most += 2 * (size - 1) * kLink.seconds(bytes);
    least += dimension.direct ? 2 * kLink.seconds((size - 1) * bytes) : 2 * (size - 1) * kLink.seconds(bytes);
  }
  CHECK(seconds > 0.99 * least);
  CHECK(seconds < 1.01 * most);
}

/// A round takes one latency and the messages of the busiest link. At worst a message waits for all others of its
/// sender, and then for all others of its receiver.
void expect_round(const TimedCall& call, const std::vector<Neighbourhood>& rows) {
  std::size_t most_in = 0;
  std::size_t most_out = 0;
  double error = 0;
  for (std::size_t rank = 0; rank < rows.size(); ++rank) {
    const Neighbourhood& row = rows[rank];
    most_in = std::max(most_in, row.in.size());
    most_out = std::max(most_out, row.out.size());
    double mixed = row.self_weight * static_cast<double>(value_of(static_cast<int>(rank), 0));
    for (const Edge& edge : row.in) mixed += edge.weight * static_cast<double>(value_of(edge.rank, 0));
    error = std::max(error, std::abs(static_cast<double>(call.values[rank].front()) / mixed - 1));
  }
  CHECK(error < kRanks * 0x1p-23);
  constexpr double kBytes = kShort * sizeof(float);
  constexpr double kLongestNote = 64;
  CHECK(call.seconds >= kLink.seconds(static_cast<double>(std::max(most_in, most_out)) * kBytes));
  CHECK(call.seconds <= kLink.seconds(static_cast<double>(most_in + most_out - 1) * (kBytes + kLongestNote)));
}

std::string spec_for(const TopologyEntry& entry, const TemporaryGraph& file) {
  if (entry.name == "torus" || entry.name == "moshpit") return sentence(entry.name, ":4x8x8");
  if (entry.name == "hierarchical") return "hierarchical:local=16";
  return entry.name == "file" ? file.spec() : std::string(entry.name);
}

}  // namespace

TEST_CASE("on every topology 256 ranks get the same bits, in the time that theory says") {
  std::string binary_tree;
  for (int rank = 1; rank < kRanks; ++rank) binary_tree += sentence(rank, " ", (rank - 1) / 2, "\n");
  const TemporaryGraph file(".txt", binary_tree);
  for (const TopologyEntry& entry : topologies()) {
    const std::string spec = spec_for(entry, file);
    INFO(spec);
    // Long sums of all gossip graphs go along the ring.
    const bool has_own_sums = std::holds_alternative<TopologyEntry::MakeProduct>(entry.make);
    TimedCall header{0};
    TimedCall short_sum{2};
    TimedCall long_sum{kLong};
    TimedCall round{kShort};
    std::vector<Neighbourhood> rows(kRanks);
    std::vector<Dimension> dimensions;
    World({.ranks = kRanks, .link = kLink}).run([&](Rank& rank) {
      const Comm comm = rank.connect("topology=" + spec);
      const Team& team = comm->communicator->team();
      round.calls = team.mixing_period() > 1 ? 2 : 1;  // On a graph that changes, the first round has further messages.
      rows[static_cast<std::size_t>(rank.number())] = team.mixing(round.calls - 1);
      dimensions.assign(team.dimensions.begin(), team.dimensions.end());
      short_sum.run(rank, comm.get(), sum);
      round.run(rank, comm.get(), goss_mix);
      if (!has_own_sums) return;
      header.run(rank, comm.get(), sum);
      long_sum.run(rank, comm.get(), sum);
    });
    expect_same_sum(short_sum);
    CHECK(short_sum.seconds >= 8 * kLink.latency_seconds);
    expect_round(round, rows);
    if (!has_own_sums) continue;
    expect_same_sum(long_sum);
    expect_time_of_sum(long_sum.seconds - header.seconds, dimensions);
  }
}

}  // namespace gossamer::test::simulated_topologies_test
