#pragma once

#include <string>

#include "lib/state/saved_state.hpp"

namespace gossamer {

/// Says why a saved state is not that of `owner`. A state has only a hash of its tensor, so this function tries tensors
/// that differ in one thing.
[[nodiscard]] std::string why_of_other_owner(const SavedState& saved, const StateOwner& owner);

}  // namespace gossamer
