#pragma once

#include <cstddef>

/// Products of a large row-major matrix with a handful of vectors, at the speed of reading the matrix.
///
/// Each element gets the same bits however rows, columns or ranges are divided between calls (the sum over a whole
/// inner dimension is never divided by the caller's range). reconstruct() and subtract() give the same bits on every
/// instruction set that has fused multiply-add; the two projections depend on the width of its vectors. Nothing is
/// allocated, nothing outside the given rows and columns is touched, and everything may be called from several threads.
namespace gossamer::skinny {

/// Part of a row-major matrix: element (i, j) is data[i * stride + j].
template <typename T>
struct Matrix {
  T* data = nullptr;
  std::size_t rows = 0;
  std::size_t cols = 0;
  std::size_t stride = 0;

  [[nodiscard]] Matrix block(std::size_t row, std::size_t col, std::size_t row_count, std::size_t col_count) const {
    return {data + row * stride + col, row_count, col_count, stride};
  }
};

/// A tall thin matrix stored by columns: element (i, k) is data[k * stride + i], k < rank.
struct Factor {
  const float* data = nullptr;
  std::size_t rank = 0;
  std::size_t stride = 0;
};

/// out(i, k) = Σ_j matrix(i, j) · factor(j, k): `out` is row-major, matrix.rows × factor.rank, without gaps.
/// Rows are added up in parts of 8192 columns at most, each over the lanes of a vector.
void project_rows(Matrix<const float> matrix, Factor factor, float* out);
/// Adds `added`, which has the layout of `matrix`, to `matrix`, and does project_rows() in the same pass. The factor's
/// rank is at least 1.
void add_and_project_rows(Matrix<float> matrix, const float* added, Factor factor, float* out);

/// sums(k, j) = Σ_i factor(i, k) · matrix(i, j), added up over i in order: `sums` is factor.rank × matrix.cols.
void project_columns(Matrix<const float> matrix, Factor factor, Matrix<float> sums);

/// out(i, j) = Σ_k left(i, k) · right(j, k), added up over k in order.
void reconstruct(Factor left, Factor right, Matrix<float> out);

/// out(i, j) -= Σ_k left(i, k) · right(j, k), one k after another.
void subtract(Factor left, Factor right, Matrix<float> out);

/// The matrix left · rightᵀ.
struct Product {
  Factor left;
  Factor right;
};
/// Sets `rest` to `values` minus `part`, and then `values` to `scale` times `whole`, in one pass. The bits are those of
/// subtract() and of reconstruct() with a multiplication. `rest` has the layout of `values`, or is null.
void replace(Matrix<float> values, const Product& whole, float scale, const Product& part, float* rest);

/// Both sides of the result of add_product() are multiples of this number.
inline constexpr std::size_t kTile = 16;
/// The elements of its result that add_product() must compute. The other elements may get any values.
enum class Wanted { all, upper_triangle };

/// out(i, j) += Σ_k left(i, k) · right(j, k), for factors of a high rank, at the speed of the arithmetic units. Only
/// the calling thread works.
void add_product(Factor left, Factor right, Matrix<float> out, Wanted wanted);

/// out(j, i) = in(i, j). The matrices do not overlap. Only the calling thread works.
void transpose(Matrix<const float> in, Matrix<float> out);

}  // namespace gossamer::skinny
