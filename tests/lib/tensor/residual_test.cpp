// Residuals when the ranks' gradients differ. A rank's residual is the part of its own input that it has not sent. So
// residuals stay bounded, and training converges.
#include <doctest/doctest.h>

#include <cmath>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::residual_test {
namespace {

constexpr std::uint64_t kSeed = 4711;
constexpr int kRanks = 3;
const std::string kConfig = "transport=inproc min_compress=0 seed=5";

double squares_of(const std::vector<float>& values) {
  double squares = 0;
  for (const float value : values) squares += static_cast<double>(value) * static_cast<double>(value);
  return squares;
}

/// Every rank passes the same gradient, its own, to each of 400 calls. Returns the root mean square of the residual's
/// norm over the last 200 calls, divided by the gradient's norm, for the rank where it is largest.
double residual_of_differing_ranks(const std::string& codec) {
  const Dims dims = {30, 40};
  std::vector<double> means(kRanks);
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", dims, codec);
    const std::vector<float> gradient = normal_values(kSeed, rank, 0, count_of(dims));
    for (int call = 0; call < 400; ++call) {
      std::vector<float> data = gradient;
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "all-reduce");
      if (call < 200) continue;
      const double ratio = squares_of(residual_of(tensor.get(), data.size())) / squares_of(gradient);
      means[static_cast<std::size_t>(rank)] += ratio / 200;
    }
  });
  return std::sqrt(*std::max_element(means.begin(), means.end()));
}

/// The ranks minimise the mean of ½‖x − c‖², each with its own c, by gradient descent from 0. Returns the distance from
/// the optimum after `steps` steps, divided by the distance at the start.
double distance_after(int steps, const std::string& codec, const Dims& dims, float rate) {
  double distance = 0;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", dims, codec);
    const std::vector<float> centre = normal_values(kSeed, rank, 0, count_of(dims));
    std::vector<float> x(centre.size());
    for (int step = 0; step < steps; ++step) {
      std::vector<float> gradient(x.size());
      for (std::size_t i = 0; i < x.size(); ++i) gradient[i] = x[i] - centre[i];
      ok(goss_allreduce(tensor.get(), gradient.data(), GOSS_MEAN), "all-reduce");
      for (std::size_t i = 0; i < x.size(); ++i) x[i] -= rate * gradient[i];
    }
    if (rank != 0) return;
    std::vector<float> optimum(x.size());
    for (int each = 0; each < kRanks; ++each) {
      const std::vector<float> theirs = normal_values(kSeed, each, 0, x.size());
      for (std::size_t i = 0; i < x.size(); ++i) optimum[i] += theirs[i] / kRanks;
    }
    for (std::size_t i = 0; i < x.size(); ++i) x[i] -= optimum[i];
    distance = std::sqrt(squares_of(x) / squares_of(optimum));
  });
  return distance;
}

}  // namespace

// Error feedback keeps E‖e‖² ≤ 4(1 − δ)/δ² G² for a codec that drops 1 − δ of its input (Karimireddy et al., 2019).
// Here δ is the share of the tensor's directions, or elements, that a call sends. If a rank subtracted an equal share
// of the sum from its input, instead of its own part, the residual would reach 250 G.
TEST_CASE("residuals stay bounded however much the ranks' gradients differ") {
  struct Case {
    std::string codec;
    double share;
  };
  constexpr double kRankTwo = 2.0 / 30;
  const std::vector<Case> cases = {
      {"powersgd:rank=2", kRankTwo},
      {"powersgd:rank=2,wire=fp16", kRankTwo},
      {"powersgd:rank=2,wire=bf16", kRankTwo},
      {"powersgd:rank=2,start=fresh", kRankTwo},
      {"powersgd:rank=2,iterations=2", kRankTwo},
      {"powersgd:rank=2,half=on", kRankTwo},
      {"powersgd:rank=2,half=on,wire=bf16", kRankTwo},
      {"powersgd:rank=2,plus=100", kRankTwo},
      {"gradzip:rank=2", kRankTwo},
      {"gradzip:rank=2,wire=fp16", kRankTwo},
      {"gradzip:rank=2,wire=bf16", kRankTwo},
      {"lowrank:rank=2", kRankTwo},
      {"gradiveq:slice=40,dims=4,refresh=20,ef=on", 1.0 / 20},
      {"gradiveq:slice=40,dims=4,refresh=20,wire=bf16,ef=on", 1.0 / 20},
      {"randomk:ratio=0.1", 0.1},
      {"randomk:ratio=0.1,wire=fp16", 0.1},
      {"randomk:ratio=0.1,wire=bf16", 0.1},
      {"randomblock:ratio=0.1", 0.1},
      {"randomblock:ratio=0.1,wire=bf16", 0.1},
      {"topk:ratio=0.1", 0.1},
      {"fp16:ef=on", 0.9},
      {"bf16:ef=on", 0.9},
      {"int8", 0.9},
  };
  for (const Case& each : cases) {
    const double residual = residual_of_differing_ranks(each.codec);
    INFO(each.codec << ", seed " << kSeed);
    CHECK(residual <= 2 * std::sqrt(1 - each.share) / each.share);
  }
}

// The rounding error of the wire is proportional to what a rank sends, residual included. If residuals grew, gradient
// descent would move away from the optimum: after 1600 steps it would be 0.01 to 2.8 away.
TEST_CASE("gradient descent over a wire that rounds comes as close to the optimum as the wire's precision allows") {
  struct Case {
    std::string codec;
    double amplifies;  // the rounding error, at most by this factor
  };
  const double ridge = 1 / (2 * std::sqrt(1e-4));  // of gradzip's default lambda
  for (const Case& each : {Case{"powersgd:rank=2", 1}, {"randomk:ratio=0.1", 1}, {"gradzip:rank=2", ridge}}) {
    for (const auto& [wire, rounding] : {std::pair{"fp16", 0x1p-11}, {"bf16", 0x1p-8}}) {
      const std::string codec = each.codec + ",wire=" + wire;
      INFO(codec << ", seed " << kSeed);
      CHECK(distance_after(1600, codec, {30, 40}, 0.05F) <= each.amplifies * rounding);
    }
  }
}

// With error feedback, the residual outside the codec's basis would return in every hundredth call, a hundred times as
// large.
TEST_CASE("gradient descent converges under gradiveq with its defaults") {
  for (const float rate : {0.05F, 0.5F}) {
    INFO("rate " << rate << ", seed " << kSeed);
    CHECK(distance_after(1600, "gradiveq", {64, 96}, rate) <= 0.01);
  }
}

}  // namespace gossamer::test::residual_test
