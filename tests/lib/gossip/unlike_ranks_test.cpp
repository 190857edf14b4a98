// A short training with outer steps, in which each of 16 ranks sees only its own tile of a field.
#include <doctest/doctest.h>

#include <numbers>
#include <random>

#include "tests/support/outer_steps.hpp"

namespace gossamer::test::outer_steps::unlike_ranks_test {
namespace {

constexpr int kTiles = 4;  // along each side of the field
constexpr int kRanks = kTiles * kTiles;
constexpr int kSteps = 1500;
constexpr int kBatch = 4;
constexpr std::size_t kWidth = 16;

float field(float x, float y) {
  return std::sin(3 * x + y) + std::cos(4 * y - 2 * x * y);
}

/// Two hidden layers. The last column of each matrix is the bias.
class Network {
 public:
  static Sides sides() { return {{kWidth, 3}, {kWidth, kWidth + 1}, {1, kWidth + 1}}; }

  Network() {
    std::mt19937_64 random(1);
    for (const auto& [rows, columns] : sides()) {
      std::normal_distribution<float> normal(0, 1 / std::sqrt(static_cast<float>(columns)));
      for (std::size_t i = 0; i < rows * columns; ++i) weights.push_back(normal(random));
    }
  }

  /// Returns the error at a point, and adds the gradient of half its square.
  float error_at(float x, float y, Floats& gradient) const {
    std::array<std::array<float, kWidth + 1>, 4> values{{{x, y}}};
    std::size_t at = 0;
    for (std::size_t layer = 0; layer < 3; ++layer) {
      const auto [rows, columns] = layers_[layer];
      values[layer][columns - 1] = 1;
      for (std::size_t i = 0; i < rows; ++i, at += columns) {
        const float sum = std::inner_product(&weights[at], &weights[at] + columns, values[layer].data(), 0.0F);
        values[layer + 1][i] = layer < 2 ? std::tanh(sum) : sum;
      }
    }
    const float error = values[3][0] - field(x, y);
    std::array<float, kWidth + 1> above{error};
    for (std::size_t layer = 3; layer-- > 0;) {
      const auto [rows, columns] = layers_[layer];
      at -= rows * columns;
      std::array<float, kWidth + 1> below{};
      for (std::size_t i = 0; i < rows; ++i) {
        for (std::size_t j = 0; j < columns; ++j) {
          gradient[at + i * columns + j] += above[i] * values[layer][j];
          below[j] += above[i] * weights[at + i * columns + j];
        }
      }
      for (std::size_t j = 0; j < columns; ++j) above[j] = below[j] * (1 - values[layer][j] * values[layer][j]);
    }
    return error;
  }

  /// Adds the gradient of a batch from the rank's tile of the square from −1 to 1.
  void add_gradient(int rank, std::mt19937_64& random, Floats& gradient) const {
    std::uniform_real_distribution<float> uniform;
    const auto within = [&](int tile) { return 2 * (static_cast<float>(tile) + uniform(random)) / kTiles - 1; };
    for (int sample = 0; sample < kBatch; ++sample) {
      const float x = within(rank % kTiles);
      error_at(x, within(rank / kTiles), gradient);
    }
  }

  /// Adam, with a learning rate that falls to 0.
  void step(int number, const Floats& gradient, float rate) {
    moments_.resize(weights.size());
    const auto steps = static_cast<float>(number + 1);
    rate *= (1 + std::cos(std::numbers::pi_v<float> * steps / kSteps)) / 2;
    rate *= std::sqrt(1 - std::pow(0.999F, steps)) / (1 - std::pow(0.9F, steps));
    for (std::size_t i = 0; i < weights.size(); ++i) {
      auto& [mean, square] = moments_[i];
      mean += 0.1F * (gradient[i] - mean);
      square += 0.001F * (gradient[i] * gradient[i] - square);
      weights[i] -= rate * mean / (std::sqrt(square) + 1e-8F);
    }
  }

  /// The root of the mean square over the whole field.
  [[nodiscard]] float error() const {
    Floats unused(weights.size());
    const auto place = [](int i) { return (static_cast<float>(i) + 0.5F) / 16 - 1; };
    float length = 0;
    for (int i = 0; i < 32 * 32; ++i) length = std::hypot(length, error_at(place(i % 32), place(i / 32), unused));
    return length / 32;
  }

  Floats weights;

 private:
  Sides layers_ = sides();
  std::vector<std::array<float, 2>> moments_;
};

constexpr float kRate = 0.02F;

float error_of_dense_training() {
  Network network;
  std::mt19937_64 random(2);
  for (int step = 0; step < kSteps; ++step) {
    Floats gradient(network.weights.size());
    for (int rank = 0; rank < kRanks; ++rank) network.add_gradient(rank, random, gradient);
    network.step(step, gradient, kRate);
  }
  return network.error();
}

float error_under(const std::string& outer) {
  Network result;
  result.weights = on_ranks(kRanks, "node=off every=30 codec=int4 outer=" + outer, [](goss_comm* comm, int rank) {
    Network network;
    std::mt19937_64 random(static_cast<std::uint64_t>(3 + rank));
    const TensorHandle tensor = make_packed(comm, Network::sides());
    for (int step = 0; step < kSteps; ++step) {
      Floats gradient(network.weights.size());
      network.add_gradient(rank, random, gradient);
      network.step(step, gradient, kRate);
      if (step == 0 || step == kSteps - 1) ok(goss_mix_flush(tensor.get()), "goss_mix_flush");
      ok(goss_mix(tensor.get(), network.weights.data()), "goss_mix");
    }
    return network.weights;
  });
  return result.error();
}

// The mean of 16 nearly orthogonal moves is a quarter as long as each move, so a fixed step crawls.
TEST_CASE("16 unlike ranks learn a field under outer=adaptive, with at most half the error of a fixed step") {
  const float dense = error_of_dense_training();
  const float fixed = error_under("iso");
  const float adaptive = error_under("adaptive");
  INFO("dense ", dense, ", iso ", fixed, ", adaptive ", adaptive);
  CHECK(adaptive < fixed / 2);
  CHECK(adaptive < 3.4F * dense);
}

}  // namespace
}  // namespace gossamer::test::outer_steps::unlike_ranks_test
