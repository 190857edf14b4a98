#pragma once

#include <span>

#include "base/bytes.hpp"
#include "base/dtype.hpp"

namespace gossamer {

/// Whether `halves`, of the type float16 or bfloat16, are the rounded `floats`. See goss_are_rounded.
[[nodiscard]] bool are_rounded(DType half, std::span<const float> floats, Bytes halves) noexcept;

}  // namespace gossamer
