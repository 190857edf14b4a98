#pragma once

#include <optional>
#include <vector>

#include "lib/engine/call.hpp"
#include "lib/pool/hand.hpp"

namespace gossamer {

/// Carries the rows of a deal along the hops of this rank.
class Dealer {
 public:
  Dealer(std::vector<DealHop> hops, RandomStream random, MessageMemory& memory, std::size_t row_bytes);

  /// Returns an empty hand for the deal with this number. Any thread may call this function.
  [[nodiscard]] Hand hand_for(std::uint64_t deal) const { return hand_for(deal, 0); }
  /// Every way carries at least one message, even if that message is empty. So no rank gets more than a deal ahead of
  /// its peers, and no messages pile up.
  Task run(Call& call, std::uint64_t deal, Hand hand);
  /// Returns the rows that the last deal has brought to this rank, and forgets them.
  [[nodiscard]] std::vector<Rows> take_arrived() noexcept { return std::exchange(arrived_, {}); }

 private:
  [[nodiscard]] Hand hand_for(std::uint64_t deal, std::size_t hop) const;
  Task exchange(Call& call, const DealHop& hop, Hand& hand);

  std::vector<DealHop> hops_;
  RandomStream random_;
  MessageMemory& memory_;
  std::size_t row_bytes_;
  std::vector<Rows> arrived_;  // The last hop has brought these rows, by way.
};

}  // namespace gossamer
