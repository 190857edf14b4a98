// The two laws of all-reduces. Agreement: all ranks end with the same bits. Conservation: the part of the inputs' sum
// that is missing from the result is exactly the sum of the ranks' residuals. For each number of ranks, every codec is
// tested with every topology and with every size, and every topology with every size.
#include <doctest/doctest.h>

#include <cmath>
#include <map>
#include <mutex>
#include <set>
#include <span>
#include <tuple>

#include "tests/compress/codec_cases.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/whole_product.hpp"

namespace gossamer::test::laws_test {
namespace {

const Dims kMatrix = {37, 41};

std::vector<Dims> shapes_for(int ranks) {
#ifdef GOSSAMER_SANITIZED
  return {{0},    {1},     {static_cast<std::size_t>(ranks - 1)},
          {1009}, kMatrix, {20011}};  // sanitizers make this ten times slower
#else
  return {{0}, {1}, {static_cast<std::size_t>(ranks - 1)}, {1009}, {100003}, kMatrix, {317, 2, 149}};
#endif
}

constexpr std::uint64_t kSeed = 20261122;

/// A rank's input to a call. Computed once, because every codec gets the same input on every topology.
const std::vector<float>& values_of(int rank, int call, std::size_t count) {
  static std::mutex mutex;
  static std::map<std::tuple<int, int, std::size_t>, std::vector<float>> known;
  const std::lock_guard lock(mutex);
  std::vector<float>& values = known[{rank, call, count}];
  if (values.size() == count) return values;
  return values = normal_values(kSeed, rank, call, count);
}

/// The results of three calls on one rank, which alternate between sum and mean and carry the residual on.
struct RankRun {
  std::vector<std::vector<float>> results;
  std::vector<std::vector<float>> residuals;  // before each call and after the last
};

RankRun run_rank(goss_comm* comm, int rank, const Dims& dims, const std::string& codec) {
  const TensorHandle tensor = make_tensor(comm, "t", dims, codec);
  const std::size_t count = count_of(dims);
  RankRun run;
  for (int call = 0; call < 3; ++call) {
    run.residuals.push_back(residual_of(tensor.get(), count));
    std::vector<float> data = values_of(rank, call, count);
    ok(goss_allreduce(tensor.get(), data.data(), call == 1 ? GOSS_MEAN : GOSS_SUM), "allreduce");
    run.results.push_back(std::move(data));
  }
  run.residuals.push_back(residual_of(tensor.get(), count));
  return run;
}

void check_agreement(const std::vector<RankRun>& ranks) {
  for (const RankRun& run : ranks) {
    for (std::size_t call = 0; call < run.results.size(); ++call) {
      REQUIRE(same_bits(run.results[call], ranks[0].results[call]));
    }
  }
}

/// result·(n if a mean) + Σ residual' = Σ (input + residual), within what float32 rounds in n hops of these magnitudes.
void check_conservation(const std::vector<RankRun>& ranks) {
  const std::size_t n = ranks.size();
  for (std::size_t call = 0; call < 3; ++call) {
    std::vector<std::span<const float>> inputs;
    for (std::size_t rank = 0; rank < n; ++rank) {
      inputs.emplace_back(values_of(static_cast<int>(rank), static_cast<int>(call), ranks[0].results[call].size()));
    }
    double worst = 0;
    for (std::size_t i = 0; i < ranks[0].results[call].size(); ++i) {
      double lacks = call == 1 ? ranks[0].results[call][i] * static_cast<double>(n) : ranks[0].results[call][i];
      double magnitude = std::abs(lacks);
      for (std::size_t rank = 0; rank < n; ++rank) {
        lacks +=
            static_cast<double>(ranks[rank].residuals[call + 1][i]) - inputs[rank][i] - ranks[rank].residuals[call][i];
        magnitude += std::abs(inputs[rank][i]) + std::abs(ranks[rank].residuals[call][i]) +
                     std::abs(ranks[rank].residuals[call + 1][i]);
      }
      worst = std::max(worst, std::abs(lacks) / (magnitude + 1));
    }
    INFO("call " << call << ", worst relative defect " << worst);
    REQUIRE(worst <= 0x1p-23 * static_cast<double>(n + 3));
  }
}

struct Combination {
  std::string codec;
  Dims dims;
};

/// The codecs and sizes to run on one topology: each codec with a matrix and with the share of the other sizes that
/// falls to this topology; under whole_product(), with all sizes.
std::vector<Combination> combinations(int ranks, std::size_t topology, std::size_t topologies) {
  const std::vector<std::string> specs = law_specs();
  const std::vector<Dims> shapes = shapes_for(ranks);
  std::vector<Combination> combinations;
  for (std::size_t codec = 0; codec < specs.size(); ++codec) {
    for (std::size_t shape = 0; shape < shapes.size(); ++shape) {
      const bool its_turn = (codec + shape + static_cast<std::size_t>(ranks)) % topologies == topology;
      if (its_turn || shapes[shape] == kMatrix || whole_product())
        combinations.push_back({specs[codec], shapes[shape]});
    }
  }
  return combinations;
}

void check_laws(int n) {
  std::vector<std::string> topologies;
  for (const std::string& each : topologies_of(n)) topologies.push_back("node=off topology=" + each);
  topologies.emplace_back("node=on caches=2");
  if (n > 3) topologies.push_back(sentence("node=", (n + 1) / 2));  // as on two hosts
  for (std::size_t t = 0; t < topologies.size(); ++t) {
    const std::string& topology = topologies[t];
    const std::vector<Combination> all = combinations(n, t, topologies.size());
    ThreadGroup group(n);
    std::vector<std::vector<RankRun>> runs(static_cast<std::size_t>(n));  // by rank, then combination
    run_ranks(
        n,
        [&](int rank) {
          const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 " + topology);
          for (const auto& [codec, dims] : all) {
            runs[static_cast<std::size_t>(rank)].push_back(run_rank(comm.get(), rank, dims, codec));
          }
        },
        300);
    for (std::size_t index = 0; index < all.size(); ++index) {
      const auto& [codec, dims] = all[index];
      INFO("seed " << kSeed << ", " << n << " ranks, " << topology << ", " << codec << ", " << count_of(dims)
                   << " elements in " << dims.size() << " dims");
      std::vector<RankRun> ranks;
      for (auto& of_rank : runs) ranks.push_back(std::move(of_rank[index]));
      check_agreement(ranks);
      check_conservation(ranks);
    }
  }
}

}  // namespace

TEST_CASE("every codec of the registry is held to the laws") {
  std::set<std::string> tested;
  for (const std::string& spec : law_specs()) tested.insert(Spec::parse(spec).name);
  for (const CodecEntry& entry : codecs()) CHECK_MESSAGE(tested.contains(std::string(entry.name)), entry.name);
}

// One case for each number of ranks, so that the cases can run side by side (tests/CMakeLists.txt).
TEST_CASE("agreement and conservation for every codec, topology and size: 1, 2 and 3 ranks") {
  for (const int n : {1, 2, 3}) check_laws(n);
}
TEST_CASE("agreement and conservation for every codec, topology and size: 4 ranks") {
  check_laws(4);
}
#ifndef GOSSAMER_SANITIZED  // sanitizers have seen all the code with fewer ranks
TEST_CASE("agreement and conservation for every codec, topology and size: 5 ranks") {
  check_laws(5);
}
TEST_CASE("agreement and conservation for every codec, topology and size: 6 ranks") {
  check_laws(6);
}
TEST_CASE("agreement and conservation for every codec, topology and size: 7 ranks") {
  check_laws(7);
}
TEST_CASE("agreement and conservation for every codec, topology and size: 8 ranks") {
  check_laws(8);
}
#endif

}  // namespace gossamer::test::laws_test
