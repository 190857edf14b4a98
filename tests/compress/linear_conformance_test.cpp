#include <doctest/doctest.h>

#include "tests/compress/codec_cases.hpp"
#include "tests/support/vector_sums.hpp"

/// The laws of every LinearCodec, for every line of linear_cases().
namespace gossamer::linear_conformance_test {
namespace {

using Dims = std::vector<std::size_t>;

const std::vector<Dims>& shapes() {
  static const std::vector<Dims> list = {{7, 5}, {64, 3}, {3, 64}, {33, 13, 5}, {128, 257}};
  return list;
}

std::size_t count_of(const Dims& dims) {
  return Shape{DType::float32, dims}.count();
}

std::string label(const LinearCase& codec, const Dims& dims, int ranks) {
  std::string text = sentence(codec.spec, ", ", ranks, " ranks, dims");
  for (const std::size_t dim : dims) text = sentence(text, " ", dim);
  return text;
}

/// Several ranks with their values of one tensor, and a codec object for each rank.
class World {
 public:
  World(const std::string& spec, const Dims& dims, int ranks)
      : count_(count_of(dims)),
        ranks_(ranks, spec, Shape{DType::float32, dims}),
        values_(static_cast<std::size_t>(ranks)) {}

  [[nodiscard]] int ranks() const { return ranks_.size(); }
  LinearCodec& codec(int rank) { return ranks_.codec(rank); }
  [[nodiscard]] const std::vector<float>& values(int rank) const { return values_[static_cast<std::size_t>(rank)]; }

  void fill(std::string_view pattern, std::uint32_t seed) {
    for (std::vector<float>& values : values_) values = make_input(pattern, count_, seed++);
  }
  void call(std::uint32_t number) {
    std::vector<std::vector<float>> inputs = values_;
    ranks_.run(inputs, number);
  }
  /// Whether the last call summed the tensor itself.
  [[nodiscard]] bool tensor_summed() const { return ranks_.tensor_summed(); }
  std::vector<float> reconstruct(int rank) { return ranks_.result(rank); }
  void reconstruct_piece(std::size_t at, std::span<float> out) { ranks_.reconstruct(0, at, out); }

  [[nodiscard]] std::vector<double> exact_sum() const {
    std::vector<double> sum(count_, 0.0);
    for (const std::vector<float>& values : values_) {
      for (std::size_t i = 0; i < sum.size(); ++i) sum[i] += static_cast<double>(values[i]);
    }
    return sum;
  }

 private:
  std::size_t count_;
  test::LinearRanks ranks_;
  std::vector<std::vector<float>> values_;
};

template <typename Law>
void for_all_worlds(const Law& law) {
  for (const LinearCase& codec : linear_cases()) {
    for (const Dims& dims : shapes()) {
      for (const int ranks : {1, 2, 5}) {
        INFO(label(codec, dims, ranks), ", seed 31");
        World world(codec.spec, dims, ranks);
        law(codec, world);
      }
    }
  }
}

TEST_CASE("linear codec: the reconstruction obeys the codec's error bound") {
  for_all_worlds([](const LinearCase& codec, World& world) {
    world.fill("normal", 31);
    world.call(1);
    const std::vector<double> sum = world.exact_sum();
    const std::vector<float> got = world.reconstruct(0);
    double error = 0.0;
    double norm = 0.0;
    for (std::size_t i = 0; i < sum.size(); ++i) {
      error += (sum[i] - static_cast<double>(got[i])) * (sum[i] - static_cast<double>(got[i]));
      norm += sum[i] * sum[i];
    }
    CHECK(std::sqrt(error) <= codec.relative_error * std::sqrt(norm));
  });
}

TEST_CASE("linear codec: all ranks reconstruct the same bits") {
  for_all_worlds([](const LinearCase&, World& world) {
    world.fill("normal", 31);
    for (std::uint32_t call = 1; call <= 3; ++call) {
      world.call(call);
      const std::vector<float> first = world.reconstruct(0);
      for (int rank = 1; rank < world.ranks(); ++rank) CHECK(world.reconstruct(rank) == first);
    }
  });
}

TEST_CASE("linear codec: a reconstruction in ranges has the bits of the whole") {
  for_all_worlds([](const LinearCase&, World& world) {
    world.fill("normal", 31);
    world.call(1);
    const std::vector<float> whole = world.reconstruct(0);
    std::vector<float> pieces(whole.size());
    for (std::size_t at = 0, length = 1; at < pieces.size(); length = length * 2 + 1) {
      const std::size_t count = std::min(length, pieces.size() - at);
      world.reconstruct_piece(at, std::span(pieces).subspan(at, count));
      at += count;
    }
    double worst = 0.0;
    for (std::size_t i = 0; i < whole.size(); ++i) {
      worst = std::max(worst, std::abs(static_cast<double>(whole[i]) - static_cast<double>(pieces[i])));
    }
    CHECK(worst == 0.0);
  });
}

TEST_CASE("linear codec: the reconstruction and what each rank failed to send add up to the inputs, in any ranges") {
  for_all_worlds([](const LinearCase&, World& world) {
    world.fill("normal", 31);
    world.call(1);
    if (world.tensor_summed()) world.call(2);
    std::vector<double> lacks = world.exact_sum();
    const std::vector<float> sum = world.reconstruct(0);
    for (std::size_t i = 0; i < sum.size(); ++i) lacks[i] -= static_cast<double>(sum[i]);
    for (int rank = 0; rank < world.ranks(); ++rank) {
      std::vector<float> whole = world.values(rank);
      std::vector<float> pieces = whole;
      world.codec(rank).subtract_own_part(0, whole);
      for (std::size_t at = 0, length = 1; at < pieces.size(); length = length * 2 + 1) {
        const std::size_t count = std::min(length, pieces.size() - at);
        world.codec(rank).subtract_own_part(at, std::span(pieces).subspan(at, count));
        at += count;
      }
      CHECK(pieces == whole);
      for (std::size_t i = 0; i < sum.size(); ++i) lacks[i] -= static_cast<double>(whole[i]);
    }
    double worst = 0.0;
    for (const double each : lacks) worst = std::max(worst, std::abs(each));
    CHECK(worst <= 1e-5 * world.ranks());  // for normal values
  });
}

TEST_CASE("linear codec: zeros stay zeros and later gradients recover from them (B2)") {
  for_all_worlds([](const LinearCase& codec, World& world) {
    world.fill("zeros", 31);
    for (std::uint32_t call = 1; call <= 2; ++call) {
      world.call(call);
      for (const float value : world.reconstruct(0)) REQUIRE(value == 0.0F);
    }
    world.fill("normal", 31);
    world.call(3);
    double energy = 0.0;
    for (const float value : world.reconstruct(0)) energy += static_cast<double>(value) * static_cast<double>(value);
    INFO(codec.spec);
    CHECK(energy > 0.0);
  });
}

TEST_CASE("linear codec: every finite input gives a finite reconstruction") {
  for_all_worlds([](const LinearCase& codec, World& world) {
    for (const std::string_view pattern : kPatterns) {
      // A float16 wire cannot carry the sums of huge inputs.
      if (pattern == "huge" && codec.spec.find("fp16") != std::string::npos) continue;
      if (pattern == "wide range" && codec.spec.find("fp16") != std::string::npos) continue;
      INFO("input '", std::string(pattern), "'");
      world.fill(pattern, 31);
      world.call(1);
      std::size_t not_finite = 0;
      for (const float value : world.reconstruct(0)) not_finite += std::isfinite(value) ? 0 : 1;
      CHECK(not_finite == 0);
    }
  });
}

TEST_CASE("linear codec: saved state continues as the original does, reset starts over") {
  for_all_worlds([](const LinearCase& codec, World& world) {
    INFO(codec.spec);
    world.fill("normal", 31);
    world.call(1);
    const std::vector<float> first = world.reconstruct(0);
    std::vector<std::vector<float>> saved;
    for (int rank = 0; rank < world.ranks(); ++rank) {
      const std::span<float> state = world.codec(rank).state();
      saved.emplace_back(state.begin(), state.end());
    }
    world.call(2);
    const std::vector<float> second = world.reconstruct(0);
    for (int rank = 0; rank < world.ranks(); ++rank) {
      world.codec(rank).reset();
      std::ranges::copy(saved[static_cast<std::size_t>(rank)], world.codec(rank).state().begin());
    }
    world.call(2);
    CHECK(world.reconstruct(0) == second);
    for (int rank = 0; rank < world.ranks(); ++rank) world.codec(rank).reset();
    world.call(1);
    CHECK(world.reconstruct(0) == first);
  });
}

}  // namespace
}  // namespace gossamer::linear_conformance_test
