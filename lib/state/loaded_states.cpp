#include "lib/state/loaded_states.hpp"

#include <algorithm>

namespace gossamer {

LoadedStates::Use LoadedStates::use_of(const Saver& state, std::string_view tensor, std::uint64_t calls) const {
  if (rank_ >= state.ranks) return Use::without_residual;
  const bool one_of_several = !loaded_.empty() && calls == calls_ && state.ranks == first_.ranks &&
                              residual_owner_of(state.rank) == residual_owner_of(first_.rank) &&
                              std::ranges::find(loaded_, state.id) == loaded_.end();
  if (!one_of_several) return Use::all;
  const Progress& now = state.progress;
  const Progress& first = first_.progress;
  if (now.calls == first.calls && now.mixes == first.mixes) return Use::residual_too;
  if (state.rank == first_.rank) return Use::all;
  fail(Status::mismatch, "the state of '", tensor, "' that rank ", state.rank, " has saved is of call ",
       now.calls + now.mixes, ", that of rank ", first_.rank, " of call ", first.calls + first.mixes,
       ": load states of one step");
}

void LoadedStates::add(const Saver& state, Use use, std::uint64_t calls) {
  if (use != Use::residual_too) {
    loaded_.clear();
    first_ = state;
  }
  if (use != Use::without_residual) loaded_.push_back(state.id);
  calls_ = calls;
}

}  // namespace gossamer
