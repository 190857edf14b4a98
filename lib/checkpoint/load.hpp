#pragma once

#include <memory>

#include "lib/checkpoint/state.hpp"
#include "lib/tensor/tensor.hpp"

/// Gives a tensor what a state has, between the tensor's calls. The configuration rules: the tensor keeps its codec,
/// its shares, its graph and a named outer optimiser. Each array of the state is kept, is placed anew, or has lost its
/// meaning and begins anew.
namespace gossamer {

/// Loads a state, whoever has saved it and wherever the ranks were; see LoadedStates and CarriedResidual. Throws
/// `mismatch` or `corrupt` if the state does not fit, and then nothing has changed.
///
/// `is_chosen` says that the library has chosen the tensor's codec. Before its first call such a tensor takes the
/// choice of the run that saved. The function then returns a new tensor in place of `tensor`, and otherwise null.
[[nodiscard]] std::unique_ptr<Tensor> load_state(Tensor& tensor, const SavedState& state, bool is_chosen);

/// Restores a member's state of another team as this rank's own. Gossip with neighbours begins anew, and keeps only its
/// common memory. `common` stands in for gossip's memory, unless it is null.
void restore_state(Tensor& tensor, const SavedState& state, const CommonModel::State* common = nullptr);

/// Restores the state of a new tensor.
void reset_state(Tensor& tensor);

}  // namespace gossamer
