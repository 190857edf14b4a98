#include "compress/low_rank/flat_spectrum.hpp"

#include <doctest/doctest.h>
#include <hwy/targets.h>

#include <bit>
#include <limits>
#include <random>

#include "tests/support/newton_schulz.hpp"

namespace gossamer::test::flat_spectrum_test {
namespace {

/// A sum of `rank` random outer products whose weights fall, as those of a training's changes do.
std::vector<float> matrix_of(std::size_t rows, std::size_t columns, std::size_t rank) {
  std::mt19937_64 random(rows * columns + rank);
  std::normal_distribution<float> normal;
  std::vector<float> matrix(rows * columns);
  std::vector<float> right(columns);
  for (std::size_t k = 1; k <= rank; ++k) {
    for (float& each : right) each = normal(random) / static_cast<float>(k);
    for (std::size_t i = 0; i < rows; ++i) {
      const float left = normal(random);
      for (std::size_t j = 0; j < columns; ++j) matrix[i * columns + j] += left * right[j];
    }
  }
  return matrix;
}

std::vector<double> by_formulas(const std::vector<float>& matrix, std::size_t columns) {
  std::vector<double> wanted(matrix.begin(), matrix.end());
  flatten_plainly(wanted, columns);
  return wanted;
}

std::vector<float> flattened(std::vector<float> matrix, std::size_t columns) {
  flatten_spectrum(matrix, columns);
  return matrix;
}

// The steps multiply small singular values by 484, and with them the rounding errors of float32.
constexpr double kTolerance = 5e-3;

TEST_CASE("a flattened matrix is that of the formulas, for any sides and ranks, on every instruction set") {
  using Sides = std::pair<std::size_t, std::size_t>;
  for (const auto& [rows, columns] : {Sides{8, 8}, {9, 1031}, {521, 17}, {48, 47}, {150, 257}, {8209, 9}}) {
    for (const std::size_t rank : {1U, 3U, 60U}) {
      const std::vector<float> matrix = matrix_of(rows, columns, rank);
      const std::vector<double> wanted = by_formulas(matrix, columns);
      for (const auto target : hwy::SupportedAndGeneratedTargets()) {
        INFO(matrix.size(), " elements, rank ", rank, ", ", std::string(hwy::TargetName(target)));
        hwy::SetSupportedTargetsForTest(target);
        CHECK(relative_error(flattened(matrix, columns), wanted) < kTolerance);
        hwy::SetSupportedTargetsForTest(0);
      }
    }
  }
}

TEST_CASE("a narrow matrix that is spared gets fewer steps, by its shorter side") {
  struct Case {
    std::size_t rows, columns;
    int steps;
  };
  for (const Case each : {Case{8, 9, 2}, {300, 64, 2}, {65, 70, 3}, {128, 130, 3}, {131, 129, 4}, {257, 257, 5}}) {
    std::vector<float> found = matrix_of(each.rows, each.columns, 60);
    std::vector<double> wanted(found.begin(), found.end());
    flatten_plainly(wanted, each.columns, each.steps);
    flatten_spectrum(found, each.columns, {.steps = sparing_steps(each.rows, each.columns)});
    CAPTURE(each.rows);
    CHECK(relative_error(found, wanted) < kTolerance);
  }
}

TEST_CASE("a kept share leads in a straight line from the orthogonalised matrix to the given one") {
  const std::vector<float> given = matrix_of(48, 47, 3);
  const std::vector<float> flat = flattened(given, 47);
  for (const float share : {0.3F, 1.0F}) {
    std::vector<double> wanted(given.size());
    for (std::size_t i = 0; i < given.size(); ++i) wanted[i] = static_cast<double>(std::lerp(flat[i], given[i], share));
    std::vector<float> found = given;
    flatten_spectrum(found, 47, {.kept_share = share});
    CHECK(relative_error(found, wanted) < 1e-6);
  }
}

TEST_CASE("singular values from 1 to 100 end within a factor of two") {
  constexpr std::size_t kSide = 16;
  // The singular vectors are the rows of a Hadamard matrix, so all rows and columns are equally long.
  const auto outer_product = [](std::size_t k, std::size_t element) {
    return std::popcount(k & (element / kSide ^ element % kSide)) % 2 == 0 ? 1.0F / kSide : -1.0F / kSide;
  };
  std::vector<float> matrix(kSide * kSide);
  for (std::size_t k = 0; k < kSide; ++k) {
    const float value = std::pow(100.0F, static_cast<float>(k) / (kSide - 1));
    for (std::size_t i = 0; i < matrix.size(); ++i) matrix[i] += value * outer_product(k, i);
  }
  flatten_spectrum(matrix, kSide);
  std::vector<float> values(kSide);
  for (std::size_t k = 0; k < kSide; ++k) {
    for (std::size_t i = 0; i < matrix.size(); ++i) values[k] += matrix[i] * outer_product(k, i);
  }
  CHECK(std::ranges::max(values) < 2 * std::ranges::min(values));
}

TEST_CASE("zeros stay zero, as those of masked weights") {
  for (const std::size_t rows : {20U, 300U}) {
    std::vector<float> matrix = matrix_of(rows, 40, 30);
    for (std::size_t i = 0; i < matrix.size(); ++i) matrix[i] = i % 40 > i / 40 % 40 ? 0 : matrix[i];
    const std::vector<float> found = flattened(matrix, 40);
    CHECK(std::ranges::equal(found, matrix, [](float after, float before) { return before != 0 || after == 0; }));
    CHECK(relative_error(found, by_formulas(matrix, 40)) < kTolerance);
  }
}

TEST_CASE("rows or columns that hardly move grow at most twofold, and leave the others their move") {
  constexpr std::size_t kColumns = 96;
  for (const std::size_t rows : {64U, 300U}) {
    for (const bool by_rows : {true, false}) {
      INFO(rows, " rows, by rows: ", by_rows);
      const auto line_of = [&](std::size_t i) { return by_rows ? i / kColumns : i % kColumns; };
      const auto lengths_of = [&](const std::vector<float>& values) {
        std::vector<float> lengths(by_rows ? rows : kColumns);
        for (std::size_t i = 0; i < values.size(); ++i)
          lengths[line_of(i)] = std::hypot(lengths[line_of(i)], values[i]);
        return lengths;
      };
      std::mt19937_64 random(rows);
      std::normal_distribution<float> normal;
      std::vector<float> matrix(rows * kColumns);
      for (std::size_t i = 0; i < matrix.size(); ++i) matrix[i] = normal(random) * (line_of(i) < 2 ? 1 : 0.005F);
      const std::vector<float> found = flattened(matrix, kColumns);
      const std::vector<float> before = lengths_of(matrix);
      const std::vector<float> after = lengths_of(found);
      CHECK(std::ranges::equal(after, before, [](float is, float was) { return is < 2.01F * was; }));
      CHECK(std::hypot(after[0], after[1]) > 0.9F * std::hypot(before[0], before[1]));
      CHECK(relative_error(found, by_formulas(matrix, kColumns)) < kTolerance);
    }
  }
}

TEST_CASE("rows of zeros stay zero, as those of an embedding that no sample has used") {
  for (const std::size_t rows : {20U, 300U}) {
    std::vector<float> matrix = matrix_of(rows, 40, 30);
    std::fill(matrix.begin() + 3 * 40, matrix.end() - 2 * 40, 0.0F);
    const std::vector<float> found = flattened(matrix, 40);
    CHECK(std::all_of(found.begin() + 3 * 40, found.end() - 2 * 40, [](float each) { return each == 0; }));
    CHECK(relative_error(found, by_formulas(matrix, 40)) < kTolerance);
  }
}

TEST_CASE("the size of a matrix does not matter, and extreme matrices stay as they are") {
  const auto scaled = [](float factor) {
    std::vector<float> matrix = matrix_of(12, 30, 9);
    for (float& each : matrix) each *= factor;
    return matrix;
  };
  for (const float factor : {1e-25F, 1e-9F, 1e9F, 1e28F}) {
    CHECK(relative_error(flattened(scaled(factor), 30), by_formulas(scaled(factor), 30)) < kTolerance);
  }
  for (const float factor : {0.0F, 1e-42F, 1e37F, std::numeric_limits<float>::infinity()}) {
    CHECK(flattened(scaled(factor), 30) == scaled(factor));
  }
}

}  // namespace
}  // namespace gossamer::test::flat_spectrum_test
