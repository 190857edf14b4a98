#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <utility>
#include <vector>

#include "lib/engine/buffer.hpp"

namespace gossamer {

/// Memory for messages that all tensors of an engine share. It grows to what the slabs that are under way at the same
/// time need, and never shrinks. The Schedule keeps those slabs few, unless a peer stalls. The block that came back
/// last goes out first, since the cache still has it. For the driving thread.
class SlotPool {
 public:
  explicit SlotPool(MessageMemory& memory) noexcept : memory_(memory) {}

  /// Returns a block of at least `bytes`. Whoever has abandoned a transfer in it drops it, and does not give it back.
  [[nodiscard]] MessageBuffer take(std::size_t bytes) {
    std::vector<MessageBuffer>& free = free_of(bytes);
    if (free.empty()) return {memory_, std::bit_ceil(bytes)};
    MessageBuffer block = std::move(free.back());
    free.pop_back();
    return block;
  }
  void give_back(MessageBuffer block) { free_of(block.bytes().size()).push_back(std::move(block)); }

 private:
  std::vector<MessageBuffer>& free_of(std::size_t bytes) noexcept {
    return free_[static_cast<std::size_t>(std::countr_zero(std::bit_ceil(bytes)))];
  }

  MessageMemory& memory_;
  std::array<std::vector<MessageBuffer>, 64> free_;  // by the logarithm of the blocks' size
};

}  // namespace gossamer
