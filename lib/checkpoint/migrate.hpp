#pragma once

#include "lib/checkpoint/state.hpp"

namespace gossamer {

class Tensor;

/// Whether the bytes begin like a state in one of the formats that migrate_state() reads.
[[nodiscard]] bool is_earlier_state(Bytes bytes) noexcept;

/// Like read_state(), for such bytes.
[[nodiscard]] SavedState migrate_state(Bytes bytes, Tensor& tensor);

}  // namespace gossamer
