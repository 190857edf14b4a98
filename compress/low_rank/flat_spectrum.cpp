#include "compress/low_rank/flat_spectrum.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <memory>
#include <numeric>
#include <vector>

#include "base/threads.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/low_rank/matrix_kernels.hpp"

// With the short side down, each step multiplies Q from the left by a polynomial in Q Qᵀ. So all steps can be made on
// small square matrices, and only the first and the last product read the long side.
namespace gossamer {
namespace {

constexpr double kMostGrowth = 2;
constexpr std::size_t kPanelLength = 256;  // The products take so much of the long side at a time.

/// Element (i, j) is data[i * down + j * across]. One of the two strides is 1.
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

void copy_matrix(const StridedMatrix& from, const StridedMatrix& to) noexcept {
  const StridedMatrix in = from.across == 1 ? from : from.transposed();
  const StridedMatrix out = from.across == 1 ? to : to.transposed();
  if (out.across != 1)
    return skinny::transpose({in.data, in.rows, in.columns, in.down}, {out.data, out.columns, out.rows, out.across});
  for (std::size_t i = 0; i < in.rows; ++i) std::copy_n(&in.at(i, 0), in.columns, &out.at(i, 0));
}

/// A matrix with zeros around it, so that it consists of whole tiles.
class TiledMatrix {
 public:
  TiledMatrix(std::size_t rows, std::size_t columns) { clear(rows, columns); }

  void clear(std::size_t rows, std::size_t columns) {
    rows_ = rows;
    columns_ = columns;
    stride_ = padded(columns) | skinny::kTile;  // With an even number of tiles, rows would compete for cache lines.
    tiles_.resize(padded(rows) * stride_ / skinny::kTile);
    std::ranges::fill(values(), 0.0F);
  }
  void assign(const StridedMatrix& from) {
    if (from.rows != rows_ || from.columns != columns_) clear(from.rows, from.columns);
    copy_matrix(from, view());
  }
  /// Adds leftᵀ · right.
  void add_product(const TiledMatrix& left, const TiledMatrix& right, skinny::Wanted wanted) {
    skinny::add_product(left.factor(), right.factor(), {data(), padded(rows_), padded(columns_), stride_}, wanted);
  }
  void mirror_upper_triangle() noexcept {
    constexpr std::size_t kStrip = 4;
    for (std::size_t first = 0; first < rows_; first += kStrip) {
      float* const corner = data() + first * stride_ + first;
      const std::size_t rest = padded(rows_) - first - kStrip;
      if (rest > 0)
        skinny::transpose({corner + kStrip, kStrip, rest, stride_}, {corner + kStrip * stride_, rest, kStrip, stride_});
      for (std::size_t i = 1; i < kStrip; ++i) {
        for (std::size_t j = 0; j < i; ++j) corner[i * stride_ + j] = corner[j * stride_ + i];
      }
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

/// Threads share a long side, such as that of an embedding, in pieces of this length. The length does not depend on
/// the threads, and so neither do the bits.
std::size_t piece_length(std::size_t side) noexcept {
  constexpr std::size_t kLeastPanels = 32;
  constexpr std::size_t kMostPieces = 16;  // Each piece has a Gram matrix.
  return std::max(kLeastPanels, side / kPanelLength / kMostPieces + 1) * kPanelLength;
}

/// Returns Q Qᵀ for Q = wide.
TiledMatrix gram_of(const StridedMatrix& wide) {
  const std::size_t piece = piece_length(wide.columns);
  std::vector<TiledMatrix> grams((wide.columns + piece - 1) / piece, TiledMatrix(0, 0));
  in_pieces(wide.columns, piece, [&](std::size_t begin, std::size_t length) {
    TiledMatrix& gram = grams[begin / piece];
    gram.clear(wide.rows, wide.rows);
    TiledMatrix panel(0, 0);
    for (std::size_t first = begin; first < begin + length; first += kPanelLength) {
      panel.assign(wide.panel(first).transposed());
      gram.add_product(panel, panel, skinny::Wanted::upper_triangle);
    }
  });
  for (TiledMatrix& each : std::span(grams).subspan(1)) kernels::add(grams.front().values(), each.values());
  grams.front().mirror_upper_triangle();
  return std::move(grams.front());
}

/// Returns the matrix by which all steps together multiply Q.
TiledMatrix newton_schulz(TiledMatrix gram, int steps) {
  TiledMatrix all(0, 0);
  TiledMatrix step(0, 0);
  TiledMatrix product(0, 0);
  for (int number = 1; number <= steps; ++number) {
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
    if (number == steps) break;
    product.assign_product(step, gram);
    gram.assign_product(product, step);
  }
  return all;
}

/// Makes the Newton-Schulz steps from a matrix of the norm 1. `result` has the layout of that matrix.
void orthogonalise(const StridedMatrix& matrix, int steps, float* result) {
  const StridedMatrix wide = matrix.rows <= matrix.columns ? matrix : matrix.transposed();
  StridedMatrix out = wide;
  out.data = result;
  const TiledMatrix factor = newton_schulz(gram_of(wide), steps);
  in_pieces(wide.columns, piece_length(wide.columns), [&](std::size_t begin, std::size_t length) {
    TiledMatrix before(0, 0);
    TiledMatrix after(0, 0);
    for (std::size_t first = begin; first < begin + length; first += kPanelLength) {
      const StridedMatrix panel = wide.panel(first);
      before.assign(panel);
      after.clear(panel.rows, panel.columns);
      after.add_product(factor, before, skinny::Wanted::all);
      copy_matrix(after.view(), out.panel(first));
    }
  });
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

/// Sets Q to 0 where D is 0. Returns the squared lengths of Q's rows.
std::vector<double> keep_zeros(std::span<float> q, std::span<const float> d, std::size_t columns) {
  std::vector<double> squares(q.size() / columns);
  for (std::size_t i = 0; i < squares.size(); ++i) {
    const std::span<float> row = q.subspan(i * columns, columns);
    const float* const given = &d[i * columns];
    for (std::size_t j = 0; j < columns; ++j) {
      const float flat = row[j];
      row[j] = given[j] == 0 ? 0 : flat;
    }
    squares[i] = kernels::sum_of_squares(row);
  }
  return squares;
}

/// The inner products of each column of Q and the same column of D.
struct ColumnProducts {
  std::vector<double> q_q, q_d, d_d;
};

/// Each row of Q counts with its factor.
ColumnProducts products_of_columns(std::span<const float> q, std::span<const float> d, std::span<const float> by_row) {
  constexpr std::size_t kRowsInFloats = 64;  // Floats add faster than doubles, but lose digits in long sums.
  const std::size_t columns = q.size() / by_row.size();
  const std::vector<double> zeros(columns);
  ColumnProducts products{zeros, zeros, zeros};
  for (std::size_t first = 0; first < by_row.size(); first += kRowsInFloats) {
    std::vector<float> q_q(columns);
    std::vector<float> q_d(columns);
    std::vector<float> d_d(columns);
    for (std::size_t i = first; i < std::min(first + kRowsInFloats, by_row.size()); ++i) {
      const float factor = by_row[i];
      for (std::size_t j = 0; j < columns; ++j) {
        const float flat = factor * q[i * columns + j];
        const float given = d[i * columns + j];
        q_q[j] += flat * flat;
        q_d[j] += flat * given;
        d_d[j] += given * given;
      }
    }
    for (std::size_t j = 0; j < columns; ++j) {
      products.q_q[j] += static_cast<double>(q_q[j]);
      products.q_d[j] += static_cast<double>(q_d[j]);
      products.d_d[j] += static_cast<double>(d_d[j]);
    }
  }
  return products;
}

/// Returns <D, Q> / <Q, Q>, where each column of Q counts with its factor.
double best_scale(const ColumnProducts& products, std::span<const float> by_column) noexcept {
  double q_d = 0;
  double q_q = 0;
  for (std::size_t j = 0; j < by_column.size(); ++j) {
    const auto factor = static_cast<double>(by_column[j]);
    q_d += factor * products.q_d[j];
    q_q += factor * factor * products.q_q[j];
  }
  return q_d / q_q;
}

}  // namespace

void flatten_spectrum(std::span<float> matrix, std::size_t columns, Flattening how) {
  const std::vector<double> rows_of_d = squares_of_rows(matrix, columns);
  const double norm = std::sqrt(std::reduce(rows_of_d.begin(), rows_of_d.end()));
  if (!(norm > 1e-30 && norm < 1e35)) return;
  kernels::rescale(DType::float32, std::as_writable_bytes(matrix), 1 / norm);
  const auto memory = std::make_unique_for_overwrite<float[]>(matrix.size());
  const std::span<float> q(memory.get(), matrix.size());
  orthogonalise({matrix.data(), rows_of_d.size(), columns, columns, 1}, how.steps, q.data());

  // The limits keep the steps from moving what has hardly moved in D, or not at all.
  const std::vector<float> by_row = limiting_factors(keep_zeros(q, matrix, columns), rows_of_d);
  const ColumnProducts products = products_of_columns(q, matrix, by_row);
  const std::vector<float> by_column = limiting_factors(products.q_q, products.d_d);
  const float scale = (1 - how.kept_share) * static_cast<float>(norm * best_scale(products, by_column));
  const float kept = how.kept_share * static_cast<float>(norm);
  for (std::size_t i = 0; i < by_row.size(); ++i) {
    const float factor = scale * by_row[i];
    for (std::size_t j = 0; j < columns; ++j) {
      const float flat = q[i * columns + j] * by_column[j] * factor;
      float& value = matrix[i * columns + j];
      value = how.kept_share == 0 ? flat : flat + kept * value;  // Adding 0 would change the sign of a zero.
    }
  }
}

int sparing_steps(std::size_t rows, std::size_t columns) noexcept {
  int steps = 2;
  for (std::size_t side = 64; side < std::min(rows, columns) && steps < kMaxNewtonSchulzSteps; side *= 2) ++steps;
  return steps;
}

double flattening_operations(std::size_t rows, std::size_t columns) noexcept {
  constexpr double kSquareProducts = 4 * kMaxNewtonSchulzSteps - 3;
  const auto shorter = static_cast<double>(std::min(rows, columns));
  return 3 * shorter + kSquareProducts * shorter * shorter / static_cast<double>(std::max(rows, columns));
}

}  // namespace gossamer
