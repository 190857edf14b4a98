#pragma once

#include <span>

#include "base/dtype.hpp"

/// Loops over one row of a matrix of float32 or float64, in double. The spans have an element for each column. The
/// order of the additions is fixed, so that all processors get the same bits. Only the calling thread works.
namespace gossamer::kernels {

/// Adds the row to the sums of the columns, and returns the row's own sum.
double add_row(DType type, const void* row, std::span<double> column_sums) noexcept;

/// Σ row · factors
double weighted_row_sum(DType type, const void* row, std::span<const double> factors) noexcept;

struct RowScaling {
  std::span<const double> factors;
  double scale = 1;
  std::span<const double> fillings;  ///< They are read even if their scale is 0.
  double filling_scale = 0;
  double least_factor = 0;
};

/// row ← max(row · factors · scale + fillings · filling_scale, row · least_factor)
void scale_row(DType type, void* row, const RowScaling& scaling) noexcept;

}  // namespace gossamer::kernels
