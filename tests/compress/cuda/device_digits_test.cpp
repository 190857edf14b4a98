// The kernels of codes that add up against those of the codecs on the processor. What they place is tested with the
// codecs, in device_sum_test.
#include <cmath>

#include "compress/kernels/levels.hpp"
#include "tests/compress/cuda/device.hpp"

namespace gossamer::kernel_test::device_digits_test {
namespace {

using Kind = cuda::Rounding::Kind;

void check_round(std::size_t count, std::size_t block, const cuda::Rounding& rounding, bool with_residual) {
  const RandomStream random{42, 3, 1};
  INFO(count, " values in blocks of ", block, ", kind ", static_cast<int>(rounding.kind), ", seeds 1 and 42");
  const std::vector<float> values = normals(count, 1, 1);
  const std::size_t blocks = block == 0 ? 1 : (count + block - 1) / block;
  std::vector<float> units(blocks);
  for (std::size_t i = 0; i < blocks; ++i) units[i] = i % 3 == 2 ? 0.0F : 0.01F * static_cast<float>(i + 1);
  Array<float> data(values);
  Array<float> rest(std::vector<float>(count, 5));
  Array<float> scales(units);
  Array<std::uint8_t> digits(std::vector<std::uint8_t>(count, 99));
  cuda::Digits work;
  work.values = {data.data(), with_residual ? rest.data() : nullptr, count};
  work.units = scales.data();
  work.block = block;
  work.rounding = rounding;
  work.random = random;
  work.digits = digits.data();
  REQUIRE(device().kernels->round(device().stream, work) == 0);

  std::vector<std::uint8_t> expected(count);
  std::vector<float> dropped = values;
  const std::size_t length = block == 0 ? count : block;
  for (std::size_t at = 0; at < count; at += length) {
    const float unit = units[at / length];
    const std::span<const float> in = std::span(values).subspan(at, std::min(length, count - at));
    const kernels::LevelRule rule{int8_steps(unit), rounding.low, rounding.high,
                                  static_cast<std::uint8_t>(rounding.bias)};
    if (rounding.kind == Kind::sign) kernels::quantise_sign(in, expected.data() + at);
    if (rounding.kind == Kind::nearest) kernels::quantise_nearest(in, rule, expected.data() + at);
    if (rounding.kind == Kind::stochastic) kernels::quantise_stochastic({in, random, at}, rule, expected.data() + at);
    for (std::size_t i = at; i < at + in.size(); ++i) {
      const int code = static_cast<int>(rounding.step) * expected[i] - static_cast<int>(rounding.bias);
      const float decoded = static_cast<float>(code) * unit;
      dropped[i] -= decoded;
    }
  }
  check_same_bits<std::uint8_t>("digits", digits.values(), expected);
  check_same_bits<float>("the rest", data.values(), with_residual ? dropped : values);
}

}  // namespace

TEST_CASE("device kernels: digits are those of the processor") {
  for (const std::size_t count : {1, 255, 2049, 70001}) {
    for (const std::size_t block : {0, 300}) {
      check_round(count, block, {Kind::nearest, -7, 7, 7, 1}, true);
      check_round(count, block, {Kind::stochastic, -127, 127, 127, 1}, true);
      check_round(count, block, {Kind::stochastic, -0.7F, 0.7F, 1, 1}, false);
      check_round(count, block, {Kind::sign, 0, 0, 1, 2}, true);
    }
  }
}

TEST_CASE("device kernels: a survey has the sums and the largest magnitude of each tile") {
  for (const std::size_t count : {1, 511, 512, 513, 20011}) {
    constexpr std::size_t kTile = 512;
    const bool centred = count % 2 == 1;
    INFO(count, " values, seed 1");
    std::vector<float> values = normals(count, 1, 1);
    for (float& value : values) value = std::round(8 * value);  // so that no sum is rounded
    const std::size_t tiles = (count + kTile - 1) / kTile;
    Array<float> data(values);
    Array<double> sums(std::vector<double>(tiles * sizeof(cuda::TileSums) / sizeof(double)));
    auto* const found = reinterpret_cast<cuda::TileSums*>(sums.data());
    REQUIRE(device().kernels->survey(device().stream, {data.data(), count}, kTile, centred, found) == 0);
    const std::vector<double> words = sums.values();
    for (std::size_t tile = 0; tile < tiles; ++tile) {
      cuda::TileSums expected;
      for (std::size_t i = tile * kTile; i < std::min(count, (tile + 1) * kTile); ++i) {
        const double value = values[i] - (centred ? values[0] : 0.0F);
        expected.sum += value;
        expected.sum_of_squares += value * value;
        expected.max_abs = std::max(expected.max_abs, std::abs(values[i]));
      }
      const auto& [sum, sum_of_squares, max_abs] = reinterpret_cast<const cuda::TileSums*>(words.data())[tile];
      CHECK(sum == expected.sum);
      CHECK(sum_of_squares == expected.sum_of_squares);
      CHECK(max_abs == expected.max_abs);
    }
  }
}

}  // namespace gossamer::kernel_test::device_digits_test
