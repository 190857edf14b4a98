#pragma once

#include <algorithm>
#include <limits>
#include <span>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "compress/kernels/kernels.hpp"

/// Lossy codecs work on float32: tensors of other types pass through a float32 copy.
namespace gossamer {

/// Doubles beyond float32 become the largest float32, so that a finite input stays finite.
inline void stage_in(DType type, Bytes values, std::span<float> floats) noexcept {
  if (type == DType::float32) {
    std::copy_n(reinterpret_cast<const float*>(values.data()), floats.size(), floats.data());
  } else if (type == DType::float64) {
    const auto* doubles = reinterpret_cast<const double*>(values.data());
    constexpr double kMost = std::numeric_limits<float>::max();
    for (std::size_t i = 0; i < floats.size(); ++i)
      floats[i] = static_cast<float>(std::clamp(doubles[i], -kMost, kMost));
  } else {
    kernels::widen(type, values, floats);
  }
}

inline void stage_out(DType type, std::span<const float> floats, MutableBytes values) noexcept {
  if (type == DType::float32) {
    std::copy(floats.begin(), floats.end(), reinterpret_cast<float*>(values.data()));
  } else if (type == DType::float64) {
    std::copy(floats.begin(), floats.end(), reinterpret_cast<double*>(values.data()));
  } else {
    kernels::narrow(type, floats, values);
  }
}

/// values = (values + residual) · scale. `residual` may be empty.
inline void add_residual(std::span<float> values, std::span<const float> residual, float scale) noexcept {
  if (!residual.empty()) {
    kernels::add_and_scale(values, residual, scale);
  } else if (scale != 1) {
    kernels::rescale(DType::float32, std::as_writable_bytes(values), scale);
  }
}

/// values += feedback · residual, for a feedback below 1. See StepContext.
inline void add_part_of_residual(std::span<float> values, std::span<const float> residual, float feedback) noexcept {
  kernels::add_scaled(DType::float32, std::as_writable_bytes(values), std::as_bytes(residual), feedback);
}

/// residual = (1 − feedback) · residual + dropped
inline void renew_residual(std::span<float> residual, std::span<const float> dropped, float feedback) noexcept {
  kernels::rescale(DType::float32, std::as_writable_bytes(residual), 1 - feedback);
  kernels::add(residual, dropped);
}

}  // namespace gossamer
