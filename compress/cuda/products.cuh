// Factors have few vectors, so that reading the matrix takes the time. Sums are added up in an order that depends on
// nothing but the matrix's size. The product that is placed has the bits of the codecs on the processor, so that ranks
// with and without a GPU end with the same result.
#pragma once

#include "compress/cuda/entries.hpp"

namespace gossamer::cuda {

constexpr std::size_t kPerWarp = kPerBlock / kWarps;  // values that a warp places

/// Where a slice's sums of output `i` are: kProductVectors floats.
__device__ float* sums_of(const Product& work, std::size_t outputs, std::size_t slice, std::size_t i) {
  return work.scratch + (slice * outputs + i) * kProductVectors;
}

/// Adds value · factor(at, first + k) to sum k.
__device__ void add_products(const Product& work, std::size_t first, std::size_t length, std::size_t at, float value,
                             float* sums) {
  for (std::size_t k = 0; k < kProductVectors; ++k) {
    if (first + k < work.vectors) sums[k] = __fmaf_rn(value, work.factor[(first + k) * length + at], sums[k]);
  }
}

/// A warp adds up a slice of a row, for the factor's vectors from `first` on.
GOSSAMER_KERNEL gossamer_multiply_rows(Product work, std::size_t first, Slices slices) {
  const std::size_t warp = std::size_t{blockIdx.x} * kWarps + threadIdx.x / kWarp;
  const std::size_t lane = threadIdx.x % kWarp;
  const std::size_t row = warp / slices.number;
  const std::size_t slice = warp % slices.number;
  float sums[kProductVectors] = {};
  if (row < work.rows) {
    const std::size_t begin = slice * slices.length;
    for (std::size_t col = begin + lane; col < work.cols && col < begin + slices.length; col += kWarp) {
      add_products(work, first, work.cols, col, work.matrix[row * work.cols + col], sums);
    }
  }
  for (float& sum : sums) {
    for (int lanes = kWarp / 2; lanes > 0; lanes /= 2) sum = __fadd_rn(sum, __shfl_xor_sync(kAllLanes, sum, lanes));
  }
  if (row >= work.rows || lane != 0) return;
  for (std::size_t k = 0; k < kProductVectors; ++k) sums_of(work, work.rows, slice, row)[k] = sums[k];
}

/// A thread adds up a slice of a column.
GOSSAMER_KERNEL gossamer_multiply_columns(Product work, std::size_t first, Slices slices) {
  const std::size_t blocks = (work.cols + kThreads - 1) / kThreads;  // of a slice
  const std::size_t col = blockIdx.x % blocks * kThreads + threadIdx.x;
  const std::size_t slice = blockIdx.x / blocks;
  if (col >= work.cols) return;
  float sums[kProductVectors] = {};
  const std::size_t begin = slice * slices.length;
  for (std::size_t row = begin; row < work.rows && row < begin + slices.length; ++row) {
    add_products(work, first, work.rows, row, work.matrix[row * work.cols + col], sums);
  }
  for (std::size_t k = 0; k < kProductVectors; ++k) sums_of(work, work.cols, slice, col)[k] = sums[k];
}

GOSSAMER_KERNEL gossamer_add_slices(Product work, std::size_t first, std::size_t slices) {
  const std::size_t outputs = work.transposed ? work.cols : work.rows;
  const std::size_t at = std::size_t{blockIdx.x} * kThreads + threadIdx.x;
  const std::size_t i = at / kProductVectors;
  const std::size_t k = at % kProductVectors;
  if (i >= outputs || first + k >= work.vectors) return;
  float sum = 0;
  for (std::size_t slice = 0; slice < slices; ++slice) sum = __fadd_rn(sum, sums_of(work, outputs, slice, i)[k]);
  work.result[i * work.vectors + first + k] = sum;
}

/// start + sign · Σ_k left(row, k) · right(col, k), added up over k in order.
__device__ float add_outer(const PlaceProduct& work, const Factors& factors, std::size_t row, std::size_t col,
                           float start, float sign) {
  const std::size_t rows = work.values.count / work.cols;
  for (std::size_t k = 0; k < work.vectors; ++k) {
    start = __fmaf_rn(factors.right[k * work.cols + col], sign * factors.left[k * rows + row], start);
  }
  return start;
}

GOSSAMER_KERNEL gossamer_place_values(PlaceProduct work) {
  const std::size_t warp = std::size_t{blockIdx.x} * kWarps + threadIdx.x / kWarp;
  std::size_t i = warp * kPerWarp + threadIdx.x % kWarp;
  std::size_t row = i / work.cols;
  std::size_t col = i % work.cols;
  for (std::size_t step = 0; step < kPerWarp / kWarp && i < work.values.count; ++step) {
    if (work.values.residual != nullptr) {
      work.values.residual[i] = add_outer(work, work.own, row, col, work.values.data[i], -1);
    }
    work.values.data[i] = __fmul_rn(add_outer(work, work.sum, row, col, 0, 1), work.scale);
    i += kWarp;
    for (col += kWarp; col >= work.cols; col -= work.cols) ++row;
  }
}

}  // namespace gossamer::cuda
