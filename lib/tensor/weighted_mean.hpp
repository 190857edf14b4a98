#pragma once

#include <span>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "base/function_ref.hpp"

namespace gossamer {

/// Replaces the values by their sums over the ranks. All ranks get the same bits.
using SumOverRanks = FunctionRef<void(std::span<double> values)>;

/// Replaces `model` by Σ w_i x_i / Σ w_i, where `weight` is this rank's w_i. `sum` gets the products in float64, a
/// piece at a time, with the weight as the last value. Returns whether the mean is finite.
[[nodiscard]] bool take_weighted_mean(DType type, MutableBytes model, double weight, SumOverRanks sum);

}  // namespace gossamer
