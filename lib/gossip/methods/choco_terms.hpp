#pragma once

#include <cstddef>
#include <span>

#include "base/function_ref.hpp"
#include "lib/gossip/saved_value.hpp"

namespace gossamer {

/// What CHOCO saves of a neighbour that may fail: the neighbour's weight in the sum, and then its estimate.
struct SavedChocoTerm {
  static constexpr std::size_t kWeightFloats = SavedValue<double>::kFloats;

  std::span<float> floats;
  double edge_weight = 0;  ///< in this run's graph; the state may have been saved under other `weights=`

  [[nodiscard]] std::span<float> weight() const noexcept { return floats.first(kWeightFloats); }
  [[nodiscard]] std::span<float> estimate() const noexcept { return floats.subspan(kWeightFloats); }
};

/// Brings loaded terms into that order. Earlier builds by Clang, or for aarch64, saved each weight
/// behind its estimate, and their states do not say so. `sum(i)` is what the terms add up to in element i.
void put_weights_first(std::span<const SavedChocoTerm> terms, FunctionRef<double(std::size_t)> sum) noexcept;

}  // namespace gossamer
