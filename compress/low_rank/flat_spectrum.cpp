#include "compress/low_rank/flat_spectrum.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>
#include <vector>

#include "compress/kernels/kernels.hpp"
#include "compress/low_rank/matrix_kernels.hpp"

// With the short side down, each step multiplies Q from the left by a polynomial in Q Qᵀ. So all steps can be made on
// small square matrices, and only the first and the last product read the long side.
namespace gossamer {
namespace {

constexpr int kNewtonSchulzSteps = 5;
constexpr double kMostGrowth = 2;
constexpr std::size_t kPanelLength = 256;  // The products take so much of the long side at a time.

/// Element (i, j) is data[i * down + j * across].
struct StridedMatrix {
  float* data;
  std::size_t rows, columns;
  std::size_t down, across;

  [[nodiscard]] float& at(std::size_t i, std::size_t j) const noexcept { return data[i * down + j * across]; }
  [[nodiscard]] StridedMatrix transposed() const noexcept { return {data, columns, rows, across, down}; }
  [[nodiscard]] StridedMatrix panel(std::size_t first_column) const noexcept {
    return {&at(0, first_column), rows, std::min(kPanelLength, columns - first_column), down, across};
  }
};

/// Strips of columns keep the cache useful when one of the two matrices is transposed.
void copy_matrix(const StridedMatrix& from, const StridedMatrix& to) noexcept {
  for (std::size_t first = 0; first < from.columns; first += skinny::kTile) {
    const std::size_t end = std::min(first + skinny::kTile, from.columns);
    for (std::size_t i = 0; i < from.rows; ++i) {
      for (std::size_t j = first; j < end; ++j) to.at(i, j) = from.at(i, j);
    }
  }
}

/// A matrix with zeros around it, so that it consists of whole tiles.
class TiledMatrix {
 public:
  TiledMatrix(std::size_t rows, std::size_t columns) { clear(rows, columns); }

  void clear(std::size_t rows, std::size_t columns) {
    rows_ = rows;
    columns_ = columns;
    stride_ = padded(columns) | skinny::kTile;  // With an even number of tiles, rows would compete for cache lines.
    tiles_.assign(padded(rows) * stride_ / skinny::kTile, TileRow());
  }
  void assign(const StridedMatrix& from) {
    clear(from.rows, from.columns);
    copy_matrix(from, view());
  }
  /// Adds leftᵀ · right.
  void add_product(const TiledMatrix& left, const TiledMatrix& right, skinny::Wanted wanted) {
    skinny::add_product(left.factor(), right.factor(), {data(), padded(rows_), padded(columns_), stride_}, wanted);
  }
  void mirror_upper_triangle() noexcept {
    for (std::size_t i = 0; i < rows_; ++i) {
      for (std::size_t j = 0; j < i; ++j) data()[i * stride_ + j] = data()[j * stride_ + i];
    }
  }
  /// For symmetric matrices that commute.
  void assign_product(const TiledMatrix& left, const TiledMatrix& right) {
    clear(left.rows_, left.columns_);
    add_product(left, right, skinny::Wanted::upper_triangle);
    mirror_upper_triangle();
  }

  [[nodiscard]] StridedMatrix view() noexcept { return {data(), rows_, columns_, stride_, 1}; }
  /// Includes the zeros. Matrices of the same size have the same layout.
  [[nodiscard]] std::span<float> values() noexcept { return {data(), tiles_.size() * skinny::kTile}; }

 private:
  /// The processor reads a vector twice as fast if the vector lies within one cache line.
  struct alignas(skinny::kTile * sizeof(float)) TileRow {
    std::array<float, skinny::kTile> values{};
  };

  static std::size_t padded(std::size_t side) noexcept {
    return (side + skinny::kTile - 1) / skinny::kTile * skinny::kTile;
  }
  [[nodiscard]] skinny::Factor factor() const noexcept {
    return {reinterpret_cast<const float*>(tiles_.data()), rows_, stride_};
  }
  [[nodiscard]] float* data() noexcept { return reinterpret_cast<float*>(tiles_.data()); }

  std::size_t rows_ = 0;
  std::size_t columns_ = 0;
  std::size_t stride_ = 0;
  std::vector<TileRow> tiles_;
};

/// Returns Q Qᵀ for Q = wide.
TiledMatrix gram_of(const StridedMatrix& wide) {
  TiledMatrix gram(wide.rows, wide.rows);
  TiledMatrix panel(0, 0);
  for (std::size_t first = 0; first < wide.columns; first += kPanelLength) {
    panel.assign(wide.panel(first).transposed());
    gram.add_product(panel, panel, skinny::Wanted::upper_triangle);
  }
  gram.mirror_upper_triangle();
  return gram;
}

/// Returns the matrix by which all steps together multiply Q.
TiledMatrix newton_schulz(TiledMatrix gram) {
  TiledMatrix all(0, 0);
  TiledMatrix step(0, 0);
  TiledMatrix product(0, 0);
  for (int number = 1; number <= kNewtonSchulzSteps; ++number) {
    step.assign_product(gram, gram);
    std::ranges::transform(step.values(), gram.values(), step.values().begin(),
                           [](float squared, float plain) { return 2.0315F * squared - 4.775F * plain; });
    for (std::size_t i = 0; i < step.view().rows; ++i) step.view().at(i, i) += 3.4445F;
    if (number == 1) {
      all = step;
    } else {
      product.assign_product(step, all);
      std::swap(all, product);
    }
    if (number == kNewtonSchulzSteps) break;
    product.assign_product(step, gram);
    gram.assign_product(product, step);
  }
  return all;
}

/// Makes the Newton-Schulz steps in place. The matrix must have the norm 1.
void orthogonalise(const StridedMatrix& matrix) {
  const StridedMatrix wide = matrix.rows <= matrix.columns ? matrix : matrix.transposed();
  const TiledMatrix steps = newton_schulz(gram_of(wide));
  TiledMatrix before(0, 0);
  TiledMatrix after(0, 0);
  for (std::size_t first = 0; first < wide.columns; first += kPanelLength) {
    const StridedMatrix panel = wide.panel(first);
    before.assign(panel);
    after.clear(panel.rows, panel.columns);
    after.add_product(steps, before, skinny::Wanted::all);
    copy_matrix(after.view(), panel);
  }
}

/// Returns a factor of at most 1 for each row or column of Q. The arguments are the squared lengths of those lines in Q
/// and in D. After the factors, no line's share of |Q| exceeds kMostGrowth times its share of |D|.
std::vector<float> limiting_factors(const std::vector<double>& in_q, std::vector<double> allowed) {
  const double scale = kMostGrowth * kMostGrowth / std::reduce(allowed.begin(), allowed.end());
  for (double& each : allowed) each *= scale;
  // Shorter lines make |Q| smaller, and so more lines exceed their share. Each pass solves for the present such lines.
  double total = std::reduce(in_q.begin(), in_q.end());
  for (double before = HUGE_VAL; total < before;) {
    before = total;
    double of_free_lines = 0;
    double share_of_free_lines = 1;
    for (std::size_t i = 0; i < in_q.size(); ++i) {
      if (in_q[i] > allowed[i] * total) {
        share_of_free_lines -= allowed[i];
      } else {
        of_free_lines += in_q[i];
      }
    }
    total = std::min(total, of_free_lines / share_of_free_lines);
  }
  std::vector<float> factors(in_q.size(), 1);
  for (std::size_t i = 0; i < in_q.size(); ++i) {
    if (in_q[i] > allowed[i] * total) factors[i] = static_cast<float>(std::sqrt(allowed[i] * total / in_q[i]));
  }
  return factors;
}

std::vector<double> squares_of_rows(std::span<const float> matrix, std::size_t columns) {
  std::vector<double> squares(matrix.size() / columns);
  for (std::size_t i = 0; i < squares.size(); ++i)
    squares[i] = kernels::sum_of_squares(matrix.subspan(i * columns, columns));
  return squares;
}

/// Returns the inner product of each column of `left` with the same column of `right`.
std::vector<double> products_of_columns(std::span<const float> left, std::span<const float> right,
                                        std::size_t columns) {
  std::vector<double> products(columns);
  for (std::size_t first = 0; first < left.size(); first += columns) {
    for (std::size_t j = 0; j < columns; ++j) products[j] += static_cast<double>(left[first + j] * right[first + j]);
  }
  return products;
}

/// Keeps the steps from moving what has hardly moved in D, or not at all.
void limit_growth(std::span<float> q, std::span<const float> d, std::size_t columns) {
  std::ranges::transform(q, d, q.begin(), [](float flat, float given) { return given == 0 ? 0 : flat; });
  const std::vector<float> by_row = limiting_factors(squares_of_rows(q, columns), squares_of_rows(d, columns));
  for (std::size_t i = 0; i < by_row.size(); ++i) {
    for (float& each : q.subspan(i * columns, columns)) each *= by_row[i];
  }
  const std::vector<float> by_column =
      limiting_factors(products_of_columns(q, q, columns), products_of_columns(d, d, columns));
  for (std::size_t first = 0; first < q.size(); first += columns) {
    for (std::size_t j = 0; j < columns; ++j) q[first + j] *= by_column[j];
  }
}

}  // namespace

void flatten_spectrum(std::span<float> matrix, std::size_t columns) {
  const double norm = std::sqrt(kernels::sum_of_squares(matrix));
  if (!(norm > 1e-30 && norm < 1e35)) return;
  kernels::rescale(DType::float32, std::as_writable_bytes(matrix), 1 / norm);
  const std::vector<float> given(matrix.begin(), matrix.end());
  orthogonalise({matrix.data(), matrix.size() / columns, columns, columns, 1});
  limit_growth(matrix, given, columns);
  const std::vector<double> overlaps = products_of_columns(matrix, given, columns);
  const double scale = std::reduce(overlaps.begin(), overlaps.end()) / kernels::sum_of_squares(matrix);
  kernels::rescale(DType::float32, std::as_writable_bytes(matrix), norm * scale);
}

double flattening_operations(std::size_t rows, std::size_t columns) noexcept {
  constexpr double kSquareProducts = 4 * kNewtonSchulzSteps - 3;
  const auto shorter = static_cast<double>(std::min(rows, columns));
  return 3 * shorter + kSquareProducts * shorter * shorter / static_cast<double>(std::max(rows, columns));
}

}  // namespace gossamer
