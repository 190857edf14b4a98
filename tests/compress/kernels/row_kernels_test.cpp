#include "compress/kernels/row_kernels.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <numeric>
#include <vector>

#include "tests/support/every_target.hpp"

namespace gossamer::row_kernels_test {
namespace {

constexpr std::size_t kCounts[] = {0, 1, 7, 8, 16, 37, 1031};

/// 1, 2, … count
template <typename Real>
std::vector<Real> integers(std::size_t count) {
  std::vector<Real> values(count);
  std::iota(values.begin(), values.end(), Real{1});
  return values;
}

template <typename Real>
void check_integers(DType type, std::size_t count) {
  INFO(name_of(type), " × ", count);
  std::vector<Real> row = integers<Real>(count + 1);  // The last value lies behind the row.
  const std::vector<double> factors = integers<double>(count);
  std::vector<double> sums = factors;
  CHECK(2 * kernels::add_row(type, row.data(), sums) == static_cast<double>(count * (count + 1)));
  CHECK(std::ranges::equal(sums, factors, [](double sum, double each) { return sum == 2 * each; }));
  CHECK(6 * kernels::weighted_row_sum(type, row.data(), factors) ==
        static_cast<double>(count * (count + 1) * (2 * count + 1)));

  std::vector<Real> expected = row;
  for (std::size_t j = 0; j < count; ++j) expected[j] = std::max(row[j] * row[j] / 2 + 6 * row[j], 9 * row[j]);
  kernels::scale_row(type, row.data(), {factors, 0.5, sums, 3, 9});
  CHECK(row == expected);
}

TEST_CASE("kernels: a row of integers is summed and scaled exactly") {
  on_every_target([] {
    for (const std::size_t count : kCounts) {
      check_integers<float>(DType::float32, count);
      check_integers<double>(DType::float64, count);
    }
  });
}

TEST_CASE("kernels: the sums of a row have the same bits on every instruction set") {
  for (const std::size_t count : kCounts) {
    std::vector<double> fractions = integers<double>(count);
    for (double& each : fractions) each = 1 / each;
    const auto both_sums = [&] {
      std::vector<double> columns(count);
      return std::pair(kernels::add_row(DType::float64, fractions.data(), columns),
                       kernels::weighted_row_sum(DType::float64, fractions.data(), fractions));
    };
    const std::pair<double, double> first = both_sums();
    on_every_target([&] { CHECK(both_sums() == first); });
  }
}

}  // namespace
}  // namespace gossamer::row_kernels_test
