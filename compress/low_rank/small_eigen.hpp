#pragma once

#include <array>
#include <cstddef>

namespace gossamer::low_rank {

/// The eigenvalues and eigenvectors of a small symmetric matrix. Nothing is allocated.
struct SmallEigen {
  static constexpr std::size_t kMostRows = 32;
  using Vector = std::array<double, kMostRows>;
  using Matrix = std::array<Vector, kMostRows>;

  /// Decomposes the first `rows` rows and columns of `symmetric`.
  SmallEigen(const Matrix& symmetric, std::size_t rows);

  Vector values{};   ///< in ascending order
  Matrix vectors{};  ///< vectors[k] belongs to values[k], and has the length 1
};

}  // namespace gossamer::low_rank
