#pragma once

#include <memory>

#include "lib/engine/turns.hpp"
#include "lib/host/host_board.hpp"

namespace gossamer {

/// On a full host all tensors move their values through the slots of one board, and take turns there. Ranks may start
/// their calls in different orders. So the root numbers a call once all ranks of the host have come to that call. A
/// call that has the turn waits only for this host's ranks.
class CommonSlots {
 public:
  explicit CommonSlots(std::shared_ptr<HostBoard> board) noexcept : board_(std::move(board)) {}

  [[nodiscard]] HostBoard& board() const noexcept { return *board_; }
  /// Returns when the call may fill the slots. The ranks meet on `own`, the board of the call's tensor.
  Task take_turn(Call& call, HostBoard& own);
  void pass_turn() { turns_.pass(); }

 private:
  std::shared_ptr<HostBoard> board_;
  Turns turns_;
  std::uint64_t numbered_ = 0;  // The root has numbered so many turns.
};

}  // namespace gossamer
