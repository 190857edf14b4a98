#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "compress/low_rank/matrix_kernels.hpp"

namespace gossamer {

/// Products of a tensor, seen as a matrix M of rows × cols, with factors of `rank` columns. Any range of a product's
/// elements can be computed, in row-major order, with the same bits however the product is divided into ranges.
class ThinProducts {
 public:
  ThinProducts(std::size_t rows, std::size_t cols, std::size_t rank);

  /// The matrix, rows · cols floats, which stay the caller's; `rows` are at most those of the constructor.
  void set(const float* values, std::size_t rows) noexcept { matrix_ = {values, rows, cols_, cols_}; }
  void set(const float* values) noexcept { set(values, rows_); }
  /// Stored factors: `rank` vectors one after another, of `rows` and of `cols` floats.
  [[nodiscard]] skinny::Factor left(std::span<const float> p) const noexcept { return {p.data(), rank_, rows_}; }
  [[nodiscard]] skinny::Factor right(std::span<const float> q) const noexcept { return {q.data(), rank_, cols_}; }

  /// Elements [offset, offset + out.size()) of M Q, rows × rank.
  void times(skinny::Factor q, std::size_t offset, std::span<float> out);
  /// Elements [offset, offset + out.size()) of Mᵀ P, cols × rank.
  void transposed_times(skinny::Factor p, std::size_t offset, std::span<float> out);
  /// Elements [offset, offset + out.size()) of P Qᵀ, rows × cols.
  void outer(skinny::Factor p, skinny::Factor q, std::size_t offset, std::span<float> out) const;
  /// `values`, elements of a matrix from `offset` on, less those of P Qᵀ.
  void subtract_outer(skinny::Factor p, skinny::Factor q, std::size_t offset, std::span<float> values) const;

 private:
  using Product = void(skinny::Factor left, skinny::Factor right, skinny::Matrix<float> out);
  /// `values` are consecutive elements of a matrix. Calls `product` for an incomplete first row, for the whole rows,
  /// and for an incomplete last row.
  void for_rows(Product* product, const skinny::Product& factors, std::size_t offset, std::span<float> values) const;

  std::size_t rows_, cols_, rank_;
  skinny::Matrix<const float> matrix_;
  std::vector<float> row_;  ///< rank_, one row of M Q when only part of it is asked for
  std::size_t sums_width_;
  std::vector<float> sums_;  ///< rank_ × sums_width_, a block of Mᵀ P by columns
};

/// columns(k, i) = rows(i, k): from the order of products, as they are summed, to that of stored factors.
void transpose(std::span<const float> rows, std::size_t rank, std::span<float> columns) noexcept;

}  // namespace gossamer
