#include "compress/low_rank/matrix_kernels.hpp"

#include <doctest/doctest.h>
#include <hwy/highway.h>

#include <Eigen/Dense>
#include <cmath>
#include <cstring>
#include <limits>
#include <vector>

#include "compress/low_rank/orthonormal.hpp"
#include "tests/support/every_target.hpp"
#include "tests/support/matrices.hpp"

namespace gossamer::matrix_kernels_test {
namespace {

using test::random_values;

/// Whether the instruction set that on_every_target() has chosen fuses multiplications and additions.
bool fuses_multiply_add() {
#if HWY_ARCH_X86
  return hwy::SupportedTargets() <= HWY_AVX2;
#else
  return true;
#endif
}

struct Case {
  std::size_t rows, cols, rank;
};

// Ranks of every grouping, rows and columns around the block sizes, more columns than one block of the factor.
const Case kCases[] = {{1, 1, 1},      {3, 5, 1},     {8, 16, 1},    {9, 17, 2},    {17, 33, 3},
                       {64, 147, 4},   {31, 100, 5},  {40, 47, 7},   {21, 255, 8},  {33, 65, 9},
                       {130, 200, 13}, {3, 70001, 3}, {5, 65553, 4}, {2, 270001, 1}};

/// A matrix and a factor for each side, amid NaN that any access outside them would spread.
struct Problem {
  explicit Problem(const Case& shape)
      : rows(shape.rows), cols(shape.cols), rank(shape.rank), stride(cols + 3), memory(kGuard + rows * stride, kNan) {
    const std::vector<float> values = random_values(rows * cols, 1);
    for (std::size_t i = 0; i < rows; ++i) {
      for (std::size_t j = 0; j < cols; ++j) memory[kGuard + i * stride + j] = values[i * cols + j];
    }
    left = random_values(rows * rank, 2);
    right = random_values(cols * rank, 3);
  }
  [[nodiscard]] skinny::Matrix<const float> matrix() const { return {memory.data() + kGuard, rows, cols, stride}; }
  [[nodiscard]] double at(std::size_t i, std::size_t j) const { return memory[kGuard + i * stride + j]; }
  [[nodiscard]] skinny::Factor left_factor() const { return {left.data(), rank, rows}; }
  [[nodiscard]] skinny::Factor right_factor() const { return {right.data(), rank, cols}; }

  static constexpr std::size_t kGuard = 5;
  static constexpr float kNan = std::numeric_limits<float>::quiet_NaN();
  std::size_t rows, cols, rank, stride;
  std::vector<float> memory, left, right;
};

/// The largest |got − exact|, in units of 1e-5 of the standard deviation of a sum of `terms` products of normal values.
class WorstError {
 public:
  explicit WorstError(std::size_t terms) : unit_(1e-5 * std::sqrt(static_cast<double>(terms))) {}
  void add(double got, double exact) {
    const double error = std::abs(got - exact) / unit_;
    if (!(error <= worst_)) worst_ = error;
  }
  [[nodiscard]] double value() const { return worst_; }

 private:
  double unit_;
  double worst_ = 0;
};

}  // namespace

TEST_CASE("row projections are the float64 products and read nothing but the matrix") {
  for (const Case& shape : kCases) {
    INFO(shape.rows, " x ", shape.cols, ", rank ", shape.rank);
    const Problem problem(shape);
    on_every_target([&] {
      std::vector<float> out(shape.rows * shape.rank);
      skinny::project_rows(problem.matrix(), problem.right_factor(), out.data());
      WorstError worst(shape.cols);
      for (std::size_t i = 0; i < shape.rows; ++i) {
        for (std::size_t k = 0; k < shape.rank; ++k) {
          double exact = 0;
          for (std::size_t j = 0; j < shape.cols; ++j) exact += problem.at(i, j) * problem.right[k * shape.cols + j];
          worst.add(out[i * shape.rank + k], exact);
        }
      }
      CHECK(worst.value() <= 1);
    });
  }
}

TEST_CASE("column projections are the float64 products and write nothing but the sums") {
  for (const Case& shape : kCases) {
    INFO(shape.rows, " x ", shape.cols, ", rank ", shape.rank);
    const Problem problem(shape);
    on_every_target([&] {
      const std::size_t stride = shape.cols + 2;
      std::vector<float> sums(shape.rank * stride, -7.0F);
      skinny::project_columns(problem.matrix(), problem.left_factor(), {sums.data(), shape.rank, shape.cols, stride});
      WorstError worst(shape.rows);
      for (std::size_t k = 0; k < shape.rank; ++k) {
        for (std::size_t j = 0; j < shape.cols; ++j) {
          double exact = 0;
          for (std::size_t i = 0; i < shape.rows; ++i) exact += problem.at(i, j) * problem.left[k * shape.rows + i];
          worst.add(sums[k * stride + j], exact);
        }
        CHECK(sums[k * stride + shape.cols] == -7.0F);
        CHECK(sums[k * stride + shape.cols + 1] == -7.0F);
      }
      CHECK(worst.value() <= 1);
    });
  }
}

TEST_CASE("reconstruction is the float64 product, with the same bits wherever multiply-add is fused") {
  for (const Case& shape : kCases) {
    INFO(shape.rows, " x ", shape.cols, ", rank ", shape.rank);
    const Problem problem(shape);
    std::vector<float> fused;
    on_every_target([&] {
      const std::size_t stride = shape.cols + 1;
      std::vector<float> out(shape.rows * stride, -7.0F);
      skinny::reconstruct(problem.left_factor(), problem.right_factor(), {out.data(), shape.rows, shape.cols, stride});
      WorstError worst(shape.rank);
      for (std::size_t i = 0; i < shape.rows; ++i) {
        for (std::size_t j = 0; j < shape.cols; ++j) {
          double exact = 0;
          for (std::size_t k = 0; k < shape.rank; ++k) {
            exact += static_cast<double>(problem.left[k * shape.rows + i]) * problem.right[k * shape.cols + j];
          }
          worst.add(out[i * stride + j], exact);
        }
        CHECK(out[i * stride + shape.cols] == -7.0F);
      }
      CHECK(worst.value() <= 1);
      if (!fuses_multiply_add()) return;
      if (fused.empty()) fused = out;
      CHECK(std::memcmp(fused.data(), out.data(), out.size() * sizeof(float)) == 0);
    });
  }
}

TEST_CASE("replace gives the bits of a subtraction and of a scaled reconstruction, and touches nothing else") {
  constexpr float kThird = 1.0F / 3;
  for (const Case& shape : kCases) {
    INFO(shape.rows, " x ", shape.cols, ", rank ", shape.rank);
    const Problem problem(shape);
    const std::vector<float> own = random_values(problem.right.size(), 5);
    const skinny::Product whole{problem.left_factor(), problem.right_factor()};
    const skinny::Product part{problem.left_factor(), {own.data(), shape.rank, shape.cols}};
    const std::size_t stride = shape.cols + 1;
    const auto matrix = [&](std::vector<float>& all) {
      return skinny::Matrix<float>{all.data(), shape.rows, shape.cols, stride};
    };
    const std::vector<float> before = random_values(shape.rows * stride, 4);
    on_every_target([&] {
      std::vector<float> wanted = before;
      std::vector<float> wanted_rest = before;
      skinny::subtract(part.left, part.right, matrix(wanted_rest));
      skinny::reconstruct(whole.left, whole.right, matrix(wanted));
      for (std::size_t i = 0; i < wanted.size(); ++i) {
        if (i % stride < shape.cols) wanted[i] *= kThird;
        if (i % stride == shape.cols) wanted_rest[i] = 0;
      }
      std::vector<float> values = before;
      std::vector<float> rest(before.size());
      skinny::replace(matrix(values), whole, kThird, part, rest.data());
      CHECK((values == wanted && rest == wanted_rest));
      values = before;
      skinny::replace(matrix(values), whole, kThird, {}, nullptr);
      CHECK((values == wanted));
    });
  }
}

TEST_CASE("matrix kernels: add_and_project_rows gives the bits of an addition and of project_rows") {
  for (const Case& shape : kCases) {
    INFO(shape.rows, " x ", shape.cols, ", rank ", shape.rank);
    const Problem problem(shape);
    const std::size_t stride = shape.cols + 1;
    const std::vector<float> before = random_values(shape.rows * stride, 4);
    const std::vector<float> added = random_values(before.size(), 5);
    std::vector<float> sums = before;
    for (std::size_t i = 0; i < sums.size(); ++i) sums[i] += i % stride < shape.cols ? added[i] : 0;
    on_every_target([&] {
      std::vector<float> wanted(shape.rows * shape.rank);
      skinny::project_rows({sums.data(), shape.rows, shape.cols, stride}, problem.right_factor(), wanted.data());
      std::vector<float> values = before;
      std::vector<float> product(wanted.size());
      skinny::add_and_project_rows({values.data(), shape.rows, shape.cols, stride}, added.data(),
                                   problem.right_factor(), product.data());
      CHECK((values == sums && product == wanted));
    });
  }
}

TEST_CASE(
    "subtraction takes the float64 product off what is there, with the same bits wherever multiply-add is fused") {
  for (const Case& shape : kCases) {
    INFO(shape.rows, " x ", shape.cols, ", rank ", shape.rank);
    const Problem problem(shape);
    std::vector<float> fused;
    on_every_target([&] {
      const std::size_t stride = shape.cols + 1;
      const std::vector<float> before = random_values(shape.rows * stride, 4);
      std::vector<float> out = before;
      skinny::subtract(problem.left_factor(), problem.right_factor(), {out.data(), shape.rows, shape.cols, stride});
      WorstError worst(shape.rank + 1);
      for (std::size_t i = 0; i < shape.rows; ++i) {
        for (std::size_t j = 0; j < shape.cols; ++j) {
          double exact = before[i * stride + j];
          for (std::size_t k = 0; k < shape.rank; ++k) {
            exact -= static_cast<double>(problem.left[k * shape.rows + i]) * problem.right[k * shape.cols + j];
          }
          worst.add(out[i * stride + j], exact);
        }
        CHECK(out[i * stride + shape.cols] == before[i * stride + shape.cols]);
      }
      CHECK(worst.value() <= 1);
      if (!fuses_multiply_add()) return;
      if (fused.empty()) fused = out;
      CHECK(std::memcmp(fused.data(), out.data(), out.size() * sizeof(float)) == 0);
    });
  }
}

namespace {

/// The largest entry of |V Vᵀ − I|; NaN counts as infinite.
double distance_from_orthonormal(const std::vector<float>& vectors, std::size_t length) {
  using Rows = Eigen::Matrix<float, Eigen::Dynamic, Eigen::Dynamic, Eigen::RowMajor>;
  const auto count = static_cast<Eigen::Index>(vectors.size() / length);
  const Eigen::MatrixXd v =
      Eigen::Map<const Rows>(vectors.data(), count, static_cast<Eigen::Index>(length)).cast<double>();
  const double distance = (v * v.transpose() - Eigen::MatrixXd::Identity(count, count)).cwiseAbs().maxCoeff();
  return std::isnan(distance) ? std::numeric_limits<double>::infinity() : distance;
}

std::vector<float> orthonormalised(std::vector<float> vectors, std::size_t length, std::uint64_t seed = 5) {
  RandomVectors random(RandomStream{seed, 1, 0}, 0);
  orthonormalise(vectors, length, random);
  return vectors;
}

}  // namespace

TEST_CASE("whatever the vectors, the result is orthonormal to 1e-6") {
  const std::size_t length = 300;
  const std::size_t rank = 8;
  const std::vector<float> random = random_values(rank * length, 11);
  std::vector<float> vectors = random;
  SUBCASE("independent") {}
  SUBCASE("square") {
    vectors = random_values(20 * 20, 12);
  }
  SUBCASE("one number") {
    vectors = {-3.0F};
  }
  SUBCASE("all zero") {
    vectors.assign(rank * length, 0.0F);
  }
  SUBCASE("one zero") {
    std::fill_n(vectors.begin() + 2 * length, length, 0.0F);
  }
  SUBCASE("all equal") {
    for (std::size_t i = 0; i < vectors.size(); ++i) vectors[i] = random[i % length];
  }
  SUBCASE("huge") {
    for (float& value : vectors) value *= 5e37F;
  }
  SUBCASE("denormal") {
    for (float& value : vectors) value *= 1e-40F;
  }
  SUBCASE("NaN and infinite") {
    vectors[3] = std::numeric_limits<float>::quiet_NaN();
    vectors[length] = std::numeric_limits<float>::infinity();
  }
  const std::size_t actual = vectors.size() == 400 ? 20 : std::min(length, vectors.size());
  CHECK(distance_from_orthonormal(orthonormalised(vectors, actual), actual) <= 1e-6);
}

TEST_CASE("nearly dependent vectors become orthonormal to 1e-6 (B2)") {
  const std::size_t length = 300;
  for (const float distance : {1e-2F, 1e-4F, 1e-5F, 3e-6F, 1e-6F, 3e-7F, 1e-7F}) {
    CAPTURE(distance);
    std::vector<float> vectors = random_values(8 * length, 12);
    for (std::size_t i = length; i < vectors.size(); ++i) vectors[i] = vectors[i % length] + distance * vectors[i];
    CHECK(distance_from_orthonormal(orthonormalised(vectors, length), length) <= 1e-6);
  }
}

TEST_CASE("independent vectors keep their span") {
  const std::size_t length = 40;
  const std::vector<float> vectors = random_values(3 * length, 13);
  const std::vector<float> basis = orthonormalised(vectors, length);
  using Rows = Eigen::Matrix<float, 3, 40, Eigen::RowMajor>;
  const Eigen::MatrixXd v = Rows(vectors.data()).cast<double>();
  const Eigen::MatrixXd b = Rows(basis.data()).cast<double>();
  CHECK((v - v * b.transpose() * b).norm() <= 1e-5 * v.norm());
}

TEST_CASE("the random vectors that replace zeros depend on the stream and on nothing else") {
  const std::vector<float> zeros(4 * 50, 0.0F);
  CHECK(orthonormalised(zeros, 50, 5) == orthonormalised(zeros, 50, 5));
  CHECK(orthonormalised(zeros, 50, 5) != orthonormalised(zeros, 50, 6));
}

TEST_CASE("shared random vectors have mean 0 and variance 1") {
  std::vector<float> random(100000);
  RandomVectors(RandomStream{9, 1, 0}, 0).fill(random);
  double sum = 0;
  double squares = 0;
  for (const float value : random) {
    sum += value;
    squares += static_cast<double>(value) * value;
  }
  const auto count = static_cast<double>(random.size());
  CHECK(std::abs(sum / count) <= 5 / std::sqrt(count));
  CHECK(std::abs(squares / count - 1) <= 5 * std::sqrt(2 / count));
}

}  // namespace gossamer::matrix_kernels_test
