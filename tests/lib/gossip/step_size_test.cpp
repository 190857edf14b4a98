// gamma=auto: how it estimates the length of what callers add to their models, and that it does not take these
// additions for divergence.
#include <doctest/doctest.h>

#include <cmath>
#include <cstddef>

#include "lib/gossip/methods/length_sketch.hpp"
#include "tests/lib/gossip/gossip_cases.hpp"

namespace gossamer::test::step_size_test {
namespace {

constexpr std::uint64_t kSeed = 910;
constexpr int kRanks = 8;
constexpr std::size_t kCount = 2000;

/// How far the ranks' models are from their mean at the end, root mean square. The ranks start from one model, and
/// before each of 48 rounds every rank adds more of a vector of its own, as at the beginning of a training.
double apart(const std::string& mixing, const std::string& codec) {
  std::vector<std::vector<float>> models(kRanks);
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=" + mixing);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, codec);
    std::vector<float> model = normal_values(kSeed, -1, 0, kCount);
    const std::vector<float> own = normal_values(kSeed, rank, 1, kCount);
    for (int round = 0; round < 48; ++round) {
      for (std::size_t i = 0; i < kCount; ++i) model[i] += 0.01F * static_cast<float>(round + 1) * own[i];
      ok(goss_mix(tensor.get(), model.data()), mixing);
    }
    models[static_cast<std::size_t>(rank)] = std::move(model);
  });
  double squares = 0;
  for (std::size_t i = 0; i < kCount; ++i) {
    double mean = 0;
    for (const auto& model : models) mean += static_cast<double>(model[i]) / kRanks;
    for (const auto& model : models) squares += std::pow(static_cast<double>(model[i]) - mean, 2);
  }
  return std::sqrt(squares / (kRanks * kCount));
}

}  // namespace

TEST_CASE("a length is estimated without bias from sixteen sums") {
  INFO("seed " << kSeed);
  const std::vector<float> x = normal_values(kSeed, 0, 0, 999);
  constexpr int kTrials = 400;
  double sum = 0;
  for (int trial = 0; trial < kTrials; ++trial) {
    std::vector<float> y = x;
    const std::vector<float> added = normal_values(kSeed, 1, trial, y.size());
    double squares = 0;
    for (std::size_t i = 0; i < y.size(); ++i) {
      y[i] += added[i];
      squares += std::pow(static_cast<double>(y[i]) - static_cast<double>(x[i]), 2);
    }
    sum += LengthSketch(x).squared_distance(LengthSketch(y)) / squares;
  }
  // The mean of 16 squared normal values has a standard deviation of √(2/16). Allowed are five standard deviations of
  // the mean over all trials.
  CHECK(std::abs(sum / kTrials - 1) < 5 * std::sqrt(2.0 / 16 / kTrials));
  CHECK(LengthSketch(x).squared_distance(LengthSketch(x)) == 0);
  CHECK(LengthSketch().squared_distance(LengthSketch(std::vector<float>{3})) == 9);
}

TEST_CASE("gamma=auto is not halved because callers add something to their models") {
  INFO("seed " << kSeed);
  // int8 loses nothing to speak of, so auto begins at 1, and has to stay there.
  CHECK(apart("choco", "int8") == doctest::Approx(apart("choco:gamma=1", "int8")).epsilon(0.02));
  CHECK(apart("deepsqueeze", "int8") == doctest::Approx(apart("deepsqueeze:eta=1", "int8")).epsilon(0.02));
}

TEST_CASE("gamma=auto mixes although a codec with a threshold has little to send in the first rounds") {
  INFO("seed " << kSeed);
  gossip::Models models(4, std::vector<float>(kCount));
  ThreadGroup group(4);
  run_ranks(4, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=choco codec=threshold");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "");
    std::vector<float>& model = models[static_cast<std::size_t>(rank)];
    const std::vector<float> goal = normal_values(kSeed, rank, 1, kCount);
    for (int round = 0; round < 300; ++round) {
      const float rate = round < 100 ? 2e-4F * static_cast<float>(round + 1) : 0;
      for (std::size_t i = 0; i < kCount; ++i) model[i] += rate * (goal[i] - model[i]);
      ok(goss_mix(tensor.get(), model.data()), "goss_mix");
    }
  });
  CHECK(gossip::distance(models, gossip::mean_of(models)) < 0.02);  // Without gossip it is 0.55.
}

TEST_CASE("gamma=auto brings the ranks together under a codec of signs") {
  const gossip::Models models = gossip::mixed({"choco", "efsign", "star"}, 7, 1000);
  CHECK(gossip::distance(models, gossip::mean_of(models)) < 0.02);
}

TEST_CASE("the mean under choco stands still once the ranks agree") {
  for (const std::string more : {"", "on_failure=continue"}) {
    const auto mean_after = [&](int rounds) {
      return gossip::mixed({"choco:gamma=0.5", "int8", "ring", more}, 3, rounds);
    };
    CHECK(gossip::shift_of_mean(mean_after(1000), gossip::mean_of(mean_after(100))) < 1e-7);
  }
}

}  // namespace gossamer::test::step_size_test
