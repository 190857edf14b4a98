#pragma once

#include "lib/checkpoint/state.hpp"

namespace gossamer {

class Tensor;
struct Neighbourhood;

/// Whether the bytes begin like a state in one of the formats that migrate_state() reads.
[[nodiscard]] bool is_earlier_state(Bytes bytes) noexcept;

/// Like read_state(), for such bytes.
[[nodiscard]] SavedState migrate_state(Bytes bytes, Tensor& tensor);

/// A step of migrate_state() for CHOCO under on_failure=continue. The arrays of each neighbour's weight and estimate
/// lie side by side. If the estimate has in fact come first, the function makes the arrays refer to the right bytes.
void put_weights_first(SavedState& state, const Neighbourhood& around);

}  // namespace gossamer
