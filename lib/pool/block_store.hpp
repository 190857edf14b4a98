#pragma once

#include <algorithm>
#include <bit>
#include <iterator>
#include <mutex>
#include <vector>

#include "base/sum_limits.hpp"
#include "lib/engine/buffer.hpp"

namespace gossamer {

/// The blocks in which a pool's rows travel. A deal takes the blocks of the deal before, since new memory would cost a
/// page fault for each page. Any thread may call the member functions.
class BlockStore {
 public:
  BlockStore(MessageMemory& memory, std::size_t row_bytes) noexcept
      : memory_(memory),
        row_bytes_(row_bytes),
        shift_(std::countr_zero(std::bit_floor(std::max<std::size_t>(limits::kShortMessageBytes / row_bytes, 1)))) {}

  [[nodiscard]] std::size_t row_bytes() const noexcept { return row_bytes_; }
  /// A block has two to this power of rows.
  [[nodiscard]] int shift() const noexcept { return shift_; }

  [[nodiscard]] MessageBuffer take() {
    const std::lock_guard lock(mutex_);
    if (spare_.empty()) return {memory_, row_bytes_ << shift_};
    MessageBuffer block = std::move(spare_.back());
    spare_.pop_back();
    return block;
  }
  /// No transfer may still use the blocks.
  void give_back(std::vector<MessageBuffer> blocks) {
    const std::lock_guard lock(mutex_);
    std::ranges::move(blocks, std::back_inserter(spare_));
  }
  /// Frees the blocks that nobody has taken. So a single large deal does not keep its memory.
  void trim() noexcept {
    const std::lock_guard lock(mutex_);
    spare_.clear();
  }

 private:
  MessageMemory& memory_;
  std::size_t row_bytes_;
  int shift_;
  std::mutex mutex_;  // guards spare_
  std::vector<MessageBuffer> spare_;
};

}  // namespace gossamer
