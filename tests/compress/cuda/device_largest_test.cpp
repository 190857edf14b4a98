// The kernels that take the largest values out of a tensor against a sort, and those that put sums in their place.
#include <bit>
#include <cmath>
#include <numeric>

#include "tests/compress/cuda/device.hpp"

namespace gossamer::kernel_test::device_largest_test {
namespace {

struct Entries {
  std::vector<std::uint32_t> indices;
  std::vector<float> values;
};

/// The k largest magnitudes, ties to the lowest index, no zeros; ascending by index.
Entries largest_of(const std::vector<float>& values, std::uint32_t k) {
  std::vector<std::uint32_t> order(values.size());
  std::iota(order.begin(), order.end(), 0U);
  std::ranges::stable_sort(order, [&](auto a, auto b) { return std::abs(values[a]) > std::abs(values[b]); });
  order.resize(k);
  std::erase_if(order, [&](auto i) { return values[i] == 0; });
  std::ranges::sort(order);
  Entries entries{order, {}};
  for (const std::uint32_t i : order) entries.values.push_back(values[i]);
  return entries;
}

void check_largest(std::vector<float> values, std::uint32_t k, bool with_residual) {
  constexpr float kScale = 0.3F;
  const std::size_t count = values.size();
  INFO(count, " values, k = ", k, with_residual ? ", residual" : "", ", seeds 1 and 2");
  const std::vector<float> residual = normals(count, 1, 2);
  Array<float> data(values);
  Array<float> rest(residual);
  Array<std::uint32_t> indices(std::vector<std::uint32_t>(k, 0));
  Array<float> chosen(std::vector<float>(k, 0));
  Array<std::uint32_t> entries(std::vector<std::uint32_t>(1));
  Array<std::uint32_t> scratch(std::vector<std::uint32_t>(cuda::largest_scratch_words(count), 5));
  cuda::Largest work;
  work.values = {data.data(), with_residual ? rest.data() : nullptr, count};
  work.scale = kScale;
  work.k = k;
  work.indices = indices.data();
  work.chosen = chosen.data();
  work.entries = entries.data();
  work.scratch = scratch.data();
  REQUIRE(device().kernels->take_largest(device().stream, work) == 0);

  for (std::size_t i = 0; i < count; ++i) values[i] = (with_residual ? values[i] + residual[i] : values[i]) * kScale;
  const Entries expected = largest_of(values, k);
  for (const std::uint32_t i : expected.indices) values[i] = 0;
  const std::size_t found = entries.values()[0];
  REQUIRE(found == expected.indices.size());
  const std::vector<std::uint32_t> places = indices.values();
  const std::vector<float> taken = chosen.values();
  check_same_bits<std::uint32_t>("indices", {places.begin(), places.begin() + static_cast<std::ptrdiff_t>(found)},
                                 expected.indices);
  check_same_bits<float>("entries", {taken.begin(), taken.begin() + static_cast<std::ptrdiff_t>(found)},
                         expected.values);
  check_same_bits<float>("the rest", data.values(), values);
  check_same_bits<float>("residuals", rest.values(), residual);
  static_cast<void>(scratch.values());  // looks at the margins
}

}  // namespace

TEST_CASE("device kernels: the largest values are those that a sort finds") {
  for (const std::size_t count : {1, 31, 255, 1024, 1025, 5000, 20011}) {
    for (const double ratio : {0.01, 0.1, 1.0}) {
      const auto k = static_cast<std::uint32_t>(std::max(1.0, ratio * static_cast<double>(count)));
      check_largest(normals(count, 1, 1), k, true);
      check_largest(normals(count, 1e-39F, 1), k, false);  // subnormal
    }
  }
}

TEST_CASE("device kernels: of equal magnitudes the first are taken, and zeros never") {
  std::vector<float> values(3000);
  for (std::size_t i = 0; i < values.size(); ++i) values[i] = static_cast<float>(static_cast<int>(i % 5) - 2);
  for (const std::uint32_t k : {1U, 500U, 1200U, 1201U, 2000U, 2400U, 3000U}) check_largest(values, k, false);
  check_largest(std::vector<float>(2000, 0.0F), 20, false);
  check_largest(std::vector<float>(2000, -7.0F), 1999, false);
}

TEST_CASE("device kernels: sums replace a chunk's values, whose rest becomes the residual") {
  constexpr float kBack = 3;
  for (const std::size_t count : {1, 300, 5000}) {
    const std::vector<float> old = normals(count, 1, 1);
    for (const std::size_t step : {std::size_t{1}, std::size_t{7}, count + 1}) {
      INFO(count, " values, an entry in ", step, ", seed 1");
      std::vector<std::uint32_t> places;
      std::vector<float> expected(count);
      std::vector<float> sums;
      for (std::size_t i = step - 1; i < count; i += step) {
        places.push_back(static_cast<std::uint32_t>(i));
        sums.push_back(i % 2 == 0 ? -0.0F : static_cast<float>(i));
        expected[i] = 0.0F + sums.back();
      }
      std::vector<float> kept = old;
      for (float& value : kept) value *= kBack;
      Array<float> data(old);
      Array<float> residual(std::vector<float>(count, 1.0F));
      Array<std::uint32_t> indices(places);
      Array<float> values(sums);
      const cuda::Scatter work = {
          {data.data(), residual.data(), count}, kBack, indices.data(), values.data(), places.size()};
      REQUIRE(device().kernels->scatter(device().stream, work) == 0);
      check_same_bits<float>("values", data.values(), expected);
      check_same_bits<float>("residuals", residual.values(), kept);
    }
  }
}

}  // namespace gossamer::kernel_test::device_largest_test
