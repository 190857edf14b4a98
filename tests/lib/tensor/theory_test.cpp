// Published bounds and rates for compressed sums, and for gradient descent that uses them. The bounds of single codecs
// have tests of their own.
#include <doctest/doctest.h>

#include <cmath>
#include <numeric>

#include "tests/compress/codec_probes.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::theory_test {
namespace {

using Doubles = std::vector<double>;

double square(double x) {
  return x * x;
}

std::vector<Subject> make_ranks(const std::string& spec, int ranks, const std::vector<float>& values) {
  std::vector<Subject> subjects;
  for (int rank = 0; rank < ranks; ++rank) subjects.emplace_back(spec, values, static_cast<std::uint32_t>(rank));
  return subjects;
}

void begin_all(std::vector<Subject>& ranks, std::uint32_t call) {
  for (std::uint32_t rank = 0; rank < ranks.size(); ++rank) ranks[rank].begin(rank, call);
  share_maxima(ranks);
}

/// The mean of what every rank encodes, in float64.
Doubles mean_of(std::vector<Subject>& ranks, std::uint32_t call) {
  begin_all(ranks, call);
  Doubles mean(ranks[0].values().size());
  for (Subject& rank : ranks) {
    const std::vector<float> decoded = rank.decode(rank.encode(), mean.size());
    for (std::size_t i = 0; i < mean.size(); ++i)
      mean[i] += static_cast<double>(decoded[i]) / static_cast<double>(ranks.size());
  }
  return mean;
}

/// ‖a − b‖²
template <typename A, typename B>
double squared_distance(const A& a, const B& b) {
  double sum = 0;
  for (std::size_t i = 0; i < a.size(); ++i) sum += square(static_cast<double>(a[i]) - static_cast<double>(b[i]));
  return sum;
}

/// Sample mean and its standard error.
struct Estimate {
  double mean = 0;
  double deviation = 0;
};

template <typename Sample>
Estimate estimate(std::uint32_t samples, const Sample& sample) {
  double sum = 0;
  double squares = 0;
  for (std::uint32_t i = 0; i < samples; ++i) {
    const double value = sample(i);
    sum += value / samples;
    squares += value * value / samples;
  }
  return {sum, std::sqrt(std::max(0.0, squares - sum * sum) / samples)};
}

}  // namespace

// ---- Sums ----------------------------------------------------------------------------------------------------------

TEST_CASE("theory: the mean of n independent roundings has an n-th of the variance of one") {
  constexpr int kRanks = 8;
  const std::vector<float> values = make_input("normal", 256, 51);
  for (const std::string spec : {"natural", "qsgd", "terngrad:clip=0", "wangni:ratio=0.3", "atomo:budget=0.3"}) {
    std::vector<Subject> one = make_ranks(spec, 1, values);
    std::vector<Subject> many = make_ranks(spec, kRanks, values);
    const auto error = [&](std::vector<Subject>& ranks) {
      return estimate(1000, [&](std::uint32_t call) { return squared_distance(mean_of(ranks, call), values); });
    };
    const Estimate single = error(one);
    const Estimate mean = error(many);
    INFO(spec << ", seed 51: " << single.mean << " and " << mean.mean);
    // If all ranks used the same random numbers, the variance would not decrease.
    CHECK(std::abs(mean.mean - single.mean / kRanks) <= 4.5 * (mean.deviation + single.deviation / kRanks));
  }
}

TEST_CASE("theory: encoding again at n hops errs by Σ ω(1+ω)^(n−t)‖S_t‖² at most, encoding once by ωΣ‖x_i‖² at most") {
  constexpr int kHops = 8;
  constexpr double kOmega = 0.125;  // of natural compression
  std::vector<std::vector<float>> inputs;
  for (int rank = 0; rank < kHops; ++rank) inputs.push_back(normal_values(52, rank, 0, 512));
  std::vector<float> sum(512, 0.0F);
  double hops_bound = 0;
  double once_bound = 0;
  for (int t = 1; t <= kHops; ++t) {
    const std::vector<float>& input = inputs[static_cast<std::size_t>(t - 1)];
    for (std::size_t i = 0; i < sum.size(); ++i) sum[i] += input[i];
    hops_bound += kOmega * std::pow(1 + kOmega, kHops - t) * squared_norm(sum);
    once_bound += kOmega * squared_norm(input);
  }
  std::vector<Subject> ranks = make_ranks("natural", kHops, inputs[0]);
  const auto decoded = [&](int rank, const std::vector<float>& values, std::uint32_t call) {
    Subject& subject = ranks[static_cast<std::size_t>(rank)];
    subject.values() = values;
    subject.begin(static_cast<std::uint32_t>(rank), call);
    return subject.decode(subject.encode(), values.size());
  };
  const Estimate hops = estimate(300, [&](std::uint32_t call) {
    std::vector<float> partial(sum.size(), 0.0F);
    for (int rank = 0; rank < kHops; ++rank) {
      for (std::size_t i = 0; i < sum.size(); ++i) partial[i] += inputs[static_cast<std::size_t>(rank)][i];
      partial = decoded(rank, partial, call);
    }
    return squared_distance(partial, sum);
  });
  const Estimate once = estimate(300, [&](std::uint32_t call) {
    Doubles total(sum.size());
    for (int rank = 0; rank < kHops; ++rank) {
      const std::vector<float> part = decoded(rank, inputs[static_cast<std::size_t>(rank)], call);
      for (std::size_t i = 0; i < sum.size(); ++i) total[i] += static_cast<double>(part[i]);
    }
    return squared_distance(total, sum);
  });
  INFO("seed 52: " << hops.mean << " of " << hops_bound << ", " << once.mean << " of " << once_bound);
  CHECK(hops.mean <= hops_bound);
  CHECK(once.mean <= once_bound);
  CHECK(once.mean + 5 * (once.deviation + hops.deviation) < hops.mean);
}

TEST_CASE("theory: codecs set so that they lose nothing give the dense sum, on every topology") {
  constexpr int kRanks = 4;
  const Dims dims = {24, 40};
  const std::vector<std::string> specs = {"topk:ratio=1",       "topk:ratio=1,merge=reselect",
                                          "threshold:v=0",      "aji:ratio=1",
                                          "gtopk:ratio=1",      "dgc:ratio=1,momentum=0",
                                          "oktopk:ratio=1",     "sketch:k=960,columns=960",
                                          "randomk:ratio=1",    "randomblock:ratio=1",
                                          "powersgd:rank=24",   "powersgd:plus=1",
                                          "gradiveq:refresh=1", "lowrank:rank=24",
                                          "atomo:budget=1"};
  std::vector<double> sum(count_of(dims), 0.0);
  for (int rank = 0; rank < kRanks; ++rank) {
    const std::vector<float> values = normal_values(53, rank, 0, sum.size());
    for (std::size_t i = 0; i < sum.size(); ++i) sum[i] += static_cast<double>(values[i]);
  }
  const double length = std::sqrt(std::inner_product(sum.begin(), sum.end(), sum.begin(), 0.0));
  for (const std::string& topology : topologies_of(kRanks)) {
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 topology=" + topology);
      for (const std::string& spec : specs) {
        const TensorHandle tensor = make_tensor(comm.get(), spec, dims, spec);
        std::vector<float> data = normal_values(53, rank, 0, sum.size());
        ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), spec);
        const double error = std::sqrt(squared_distance(data, sum)) / length;
        expect(error <= 1e-5, spec, " on ", topology, ", seed 53: relative error ", error);
      }
    });
  }
}

// ---- Layer by layer, or the whole model at once (Dutta et al., AAAI 2020) -------------------------------------------

namespace {

/// Squared errors of encoding layers of very different scales: each layer by itself, and all layers as one tensor.
struct Granularities {
  double layers = 0;
  double model = 0;
};

Granularities errors_of(const std::string& spec, std::uint32_t samples) {
  constexpr std::size_t kLayers = 9;
  constexpr std::size_t kSize = 400;  // so that each layer's share of 5 % is a whole number
  std::vector<float> model;
  Granularities errors;
  const auto error = [&](const std::vector<float>& values) {
    Subject subject(spec, values);
    return estimate(samples,
                    [&](std::uint32_t call) {
                      subject.begin(0, call);
                      return squared_error(subject);
                    })
        .mean;
  };
  for (std::uint32_t layer = 0; layer < kLayers; ++layer) {
    std::vector<float> values = make_input("normal", kSize, 54 + layer);
    for (float& value : values) value *= std::exp2(-static_cast<float>(layer));
    model.insert(model.end(), values.begin(), values.end());
    errors.layers += error(values);
  }
  errors.model = error(model);
  return errors;
}

}  // namespace

TEST_CASE("theory: encoding by layer is never worse than the whole model for norm scales, never better for top-k") {
  // Proofs: for scaled signs Cauchy-Schwarz, for ternary codes Σ max|g_j|·‖g_j‖₁ <= max|g|·‖g‖₁.
  for (const std::string spec : {"efsign", "terngrad:clip=0", "qsgd:bucket=0", "qsgd:bucket=0,norm=l2"}) {
    const Granularities errors = errors_of(spec, spec == "efsign" ? 1 : 200);
    INFO(spec << ", seeds 54 and on: " << errors.layers << " and " << errors.model);
    CHECK(errors.layers < errors.model);
  }
  const Granularities errors = errors_of("topk:ratio=0.05", 1);
  INFO("topk, seeds 54 and on: " << errors.layers << " and " << errors.model);
  CHECK(errors.model < errors.layers);
}

// ---- Descent -------------------------------------------------------------------------------------------------------

TEST_CASE("theory: where signs descend nowhere, error feedback converges (Karimireddy et al., ICML 2019)") {
  // f(x) = ε|x₁ + x₂| + |x₁ − x₂| from (1, 1): signs of its gradients are ±(1, −1), along which x₁ + x₂ stays 2.
  constexpr double kEpsilon = 0.2;
  constexpr double kRate = 0.002;
  const auto f = [](const Doubles& x) { return kEpsilon * std::abs(x[0] + x[1]) + std::abs(x[0] - x[1]); };
  const auto descend = [&](const std::string& spec) {
    ThreadGroup group(1);
    const CommHandle comm = make_comm(group, 0, "transport=inproc min_compress=0");
    const TensorHandle tensor = make_tensor(comm.get(), "x", {2}, spec);
    Doubles x = {1, 1};
    for (int step = 0; step < 4000; ++step) {
      const double sum = x[0] + x[1] < 0 ? -kEpsilon : kEpsilon;
      const double difference = x[0] - x[1] < 0 ? -1 : 1;
      std::vector<float> g = {static_cast<float>(sum + difference), static_cast<float>(sum - difference)};
      ok(goss_allreduce(tensor.get(), g.data(), GOSS_MEAN), spec);
      for (std::size_t i = 0; i < 2; ++i) x[i] -= kRate * static_cast<double>(g[i]);
    }
    return f(x);
  };
  const double start = f({1, 1});
  for (const std::string spec : {"signsgd", "efsign:ef=off"}) {
    INFO(spec);
    CHECK(descend(spec) >= start * (1 - 1e-6));
  }
  CHECK(descend("efsign") <= 0.1 * start);
}

namespace {

/// f_i(x) = ½ Σ_j h_ij (x_j − b_ij)². Each rank i has its own minimum, so that its gradient does not vanish at the
/// common optimum.
struct Quadratics {
  static constexpr int kRanks = 4;
  static constexpr std::size_t kCount = 64;
  std::vector<std::vector<float>> centres;
  std::vector<std::vector<float>> slopes;
  Doubles optimum = Doubles(kCount);

  explicit Quadratics(bool equal_slopes) {
    for (int rank = 0; rank < kRanks; ++rank) {
      centres.push_back(normal_values(55, rank, 0, kCount));
      slopes.push_back(normal_values(55, rank, 1, kCount));
      for (float& slope : slopes.back()) slope = equal_slopes ? 1.0F : 1.0F + 0.5F * std::tanh(slope);
    }
    for (std::size_t i = 0; i < kCount; ++i) {
      double weight = 0;
      for (std::size_t rank = 0; rank < kRanks; ++rank) {
        weight += static_cast<double>(slopes[rank][i]);
        optimum[i] += static_cast<double>(slopes[rank][i]) * static_cast<double>(centres[rank][i]);
      }
      optimum[i] /= weight;
    }
  }
  [[nodiscard]] double gradient(std::size_t rank, std::size_t i, const Doubles& x) const {
    return static_cast<double>(slopes[rank][i]) * (x[i] - static_cast<double>(centres[rank][i]));
  }
};

}  // namespace

TEST_CASE("theory: quantised descent ends at a distance that is proportional to the variance of the codes") {
  // With one slope of 1: e' = (1 − γ)e + γ·noise, so that E‖e‖² = γ/(2 − γ)·V, V the variance of the mean at the
  // optimum.
  constexpr double kRate = 0.02;
  const Quadratics f(true);
  for (const int bits : {2, 3, 4}) {
    std::vector<Subject> ranks =
        make_ranks(sentence("qsgd:bucket=0,bits=", bits), f.kRanks, std::vector<float>(f.kCount));
    Doubles x = f.optimum;
    double distance = 0;
    constexpr std::uint32_t kWarm = 500;
    constexpr std::uint32_t kSteps = 12000;
    for (std::uint32_t step = 0; step < kWarm + kSteps; ++step) {
      for (std::size_t rank = 0; rank < ranks.size(); ++rank) {
        for (std::size_t i = 0; i < f.kCount; ++i) ranks[rank].values()[i] = static_cast<float>(f.gradient(rank, i, x));
      }
      const Doubles g = mean_of(ranks, step);
      for (std::size_t i = 0; i < f.kCount; ++i) x[i] -= kRate * g[i];
      if (step >= kWarm) distance += squared_distance(x, f.optimum) / kSteps;
    }
    double largest = 0;
    for (std::size_t rank = 0; rank < ranks.size(); ++rank) {
      for (std::size_t i = 0; i < f.kCount; ++i) largest = std::max(largest, std::abs(f.gradient(rank, i, f.optimum)));
    }
    const double levels = std::exp2(bits - 1) - 1;
    double variance = 0;
    for (std::size_t rank = 0; rank < ranks.size(); ++rank) {
      for (std::size_t i = 0; i < f.kCount; ++i) {
        const double steps = std::abs(f.gradient(rank, i, f.optimum)) * levels / largest;
        const double part = steps - std::floor(steps);
        variance += part * (1 - part) * square(largest / levels / f.kRanks);
      }
    }
    const double expected = kRate / (2 - kRate) * variance;
    INFO(bits << " bits, seed 55: " << distance << ", theory " << expected);
    // One percent is the statistical error of so many steps. The rest allows for codes that change as x moves about the
    // optimum.
    CHECK(distance == doctest::Approx(expected).epsilon(0.06));
  }
}

TEST_CASE("theory: differences of gradients, whose lattice shrinks with them, reach the optimum; gradients do not") {
  const Quadratics f(false);
  const auto descend = [&](bool differences) {
    std::vector<Subject> ranks = make_ranks("lpc:bits=4,clip=1", f.kRanks, std::vector<float>(f.kCount));
    Doubles x(f.kCount);
    Doubles snapshot = x;
    for (std::uint32_t step = 0; step < 600; ++step) {
      if (step % 20 == 0) snapshot = x;
      for (std::size_t i = 0; i < f.kCount; ++i) {
        double whole = 0;
        for (std::size_t rank = 0; rank < ranks.size(); ++rank) whole += f.gradient(rank, i, snapshot) / f.kRanks;
        for (std::size_t rank = 0; rank < ranks.size(); ++rank) {
          const double change = f.gradient(rank, i, x) - f.gradient(rank, i, snapshot) + whole;
          ranks[rank].values()[i] = static_cast<float>(differences ? change : f.gradient(rank, i, x));
        }
      }
      const Doubles g = mean_of(ranks, step);
      for (std::size_t i = 0; i < f.kCount; ++i) x[i] -= 0.3 * g[i];
    }
    return std::sqrt(squared_distance(x, f.optimum) / squared_distance(Doubles(f.kCount), f.optimum));
  };
  CHECK(descend(true) <= 1e-12);
  CHECK(descend(false) >= 1e-2);
}

}  // namespace gossamer::test::theory_test
