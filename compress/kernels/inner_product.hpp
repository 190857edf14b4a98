#pragma once

#include "base/bytes.hpp"
#include "base/dtype.hpp"

namespace gossamer::kernels {

/// Σ left · right in double, for float32 or float64. The order of the additions is fixed, so that all processors get
/// the same bits. Only the calling thread works.
double inner_product(DType type, Bytes left, Bytes right) noexcept;

}  // namespace gossamer::kernels
