#include "compress/kernels/row_kernels.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <numeric>
#include <tuple>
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

template <typename Real>
void check_same_bits(DType type, std::size_t count) {
  INFO(name_of(type), " × ", count);
  std::vector<double> fractions = integers<double>(count);
  for (double& each : fractions) each = 1 / each;
  const auto results = [&] {
    std::vector<Real> row(fractions.begin(), fractions.end());
    std::vector<double> columns = fractions;
    const double sum = kernels::add_row(type, row.data(), columns);
    const double weighted_sum = kernels::weighted_row_sum(type, row.data(), fractions);
    kernels::scale_row(type, row.data(), {fractions, 0.7, columns, 0.1, 0.21});
    return std::tuple(sum, weighted_sum, columns, row);
  };
  const auto first = results();
  on_every_target([&] { CHECK(results() == first); });
}

TEST_CASE("kernels: a row of fractions gets the same bits on every instruction set") {
  for (const std::size_t count : kCounts) {
    check_same_bits<float>(DType::float32, count);
    check_same_bits<double>(DType::float64, count);
  }
}

}  // namespace
}  // namespace gossamer::row_kernels_test
