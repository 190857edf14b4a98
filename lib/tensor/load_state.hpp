#pragma once

#include <memory>

#include "lib/state/saved_state.hpp"
#include "lib/tensor/tensor.hpp"

namespace gossamer {

/// Loads the state into `tensor` and returns null, or loads it into a new tensor that is to replace `tensor`.
///
/// A tensor that travels alone is made anew before its first call, if the run that saved the state had another plan.
/// That run may have had another ef=, no sums of hosts or, if `is_chosen` says that the library chooses the codec,
/// another codec. The tensor gets the shares of the state after calls, too. If the function throws, nothing has
/// changed.
std::unique_ptr<Tensor> load_state(Tensor& tensor, const SavedState& state, bool is_chosen);

}  // namespace gossamer
