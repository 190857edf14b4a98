#include "lib/state/loaded_states.hpp"

#include <algorithm>

namespace gossamer {

LoadedStates::Use LoadedStates::use_of(const SavedState& state, const SavedState::Origin& origin,
                                       std::string_view tensor, std::uint64_t calls) const {
  if (origin.ranks > 0 && rank_ >= origin.ranks) return Use::without_residual;
  const bool one_of_several = !loaded_.empty() && calls == calls_ && origin.ranks == origin_.ranks &&
                              residual_owner_of(origin) == residual_owner_of(origin_) &&
                              std::ranges::find(loaded_, id_of(state, origin)) == loaded_.end();
  if (!one_of_several) return Use::all;
  const SavedState::Header& now = state.header();
  if (now.calls == header_.calls && now.mixes == header_.mixes) return Use::residual_too;
  if (origin.ranks == 0) return Use::all;  // perhaps this rank's own state of another step
  fail(Status::mismatch, "the state of '", tensor, "' that rank ", origin.rank, " has saved is of call ",
       now.calls + now.mixes, ", that of rank ", origin_.rank, " of call ", header_.calls + header_.mixes,
       ": load states of one step");
}

void LoadedStates::add(const SavedState& state, const SavedState::Origin& origin, Use use, std::uint64_t calls) {
  if (use != Use::residual_too) {
    loaded_.clear();
    header_ = state.header();
    origin_ = origin;
  }
  if (use != Use::without_residual) loaded_.push_back(id_of(state, origin));
  calls_ = calls;
}

}  // namespace gossamer
