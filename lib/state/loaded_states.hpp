#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// The saved states that a rank has loaded into a tensor since its last call.
///
/// Of m ranks that have saved states, the residual of rank s falls to rank s mod n of the n that load them. So on fewer
/// ranks each loads several states, one after the other, whose residuals add up. On more ranks those from number m on
/// take from any state what all ranks share.
class LoadedStates {
 public:
  enum class Use {
    all,              ///< the state replaces what the tensor has
    residual_too,     ///< the state is another part of what this rank is to load: its residual is added
    without_residual  ///< all but the residual, which falls to another rank
  };

  /// Who has saved a state, and when.
  struct Saver {
    int rank = 0;
    int ranks = 0;
    std::uint64_t id = 0;  ///< Tells the states of one step from each other.
    Progress progress;
  };

  /// `rank` of `ranks` loads.
  LoadedStates(int rank, int ranks) noexcept : rank_(rank), ranks_(ranks) {}

  /// What to take from a state. `calls`: those that the tensor has made. Throws `mismatch` if another part is of
  /// another step.
  [[nodiscard]] Use use_of(const Saver& state, std::string_view tensor, std::uint64_t calls) const;
  /// The state has been taken so.
  void add(const Saver& state, Use use, std::uint64_t calls);
  void forget() noexcept { loaded_.clear(); }

  /// The rank to which the residual of a saving rank falls.
  [[nodiscard]] int residual_owner_of(int saver) const noexcept { return saver % ranks_; }

 private:
  int rank_;
  int ranks_;
  std::vector<std::uint64_t> loaded_;  // the ids of the states; empty: none whose residual another one could add to
  Saver first_;                        // of these states
  std::uint64_t calls_ = 0;            // that the tensor had made when the last of them was loaded
};

}  // namespace gossamer
