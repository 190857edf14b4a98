#pragma once

#include <vector>

#include "lib/engine/call.hpp"
#include "lib/pool/send_buffers.hpp"

namespace gossamer {

/// A deal: an all-to-all of rows with random destinations, along the hops of this rank.
class AllToAll {
 public:
  AllToAll(std::vector<DealHop> hops, RandomStream random, MessageMemory& memory, std::size_t row_bytes);

  /// The ranks to which this rank sends.
  [[nodiscard]] std::vector<int> peers() const;
  /// Returns empty send buffers for the deal with this number. Any thread may call this function.
  [[nodiscard]] SendBuffers buffers_for(std::uint64_t deal) const { return buffers_for(deal, 0); }
  /// Every peer gets at least one message, even if that message is empty. So no rank gets more than a deal ahead of
  /// its peers, and no messages pile up.
  Task run(Call& call, std::uint64_t deal, SendBuffers buffers);
  /// Returns the rows that the last deal has brought to this rank, and forgets them.
  [[nodiscard]] std::vector<Rows> take_arrived() noexcept { return std::exchange(arrived_, {}); }

 private:
  [[nodiscard]] SendBuffers buffers_for(std::uint64_t deal, std::size_t hop) const;
  Task exchange(Call& call, const DealHop& hop, SendBuffers& buffers);

  std::vector<DealHop> hops_;
  RandomStream random_;
  MessageMemory& memory_;
  std::size_t row_bytes_;
  std::vector<Rows> arrived_;  // The last hop has brought these rows, by peer.
};

}  // namespace gossamer
