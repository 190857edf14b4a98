#include "lib/pool/row_blocks.hpp"

#include <algorithm>
#include <bit>

#include "base/sum_limits.hpp"

namespace gossamer {
namespace {

/// Long blocks spare system calls. Short rows take most of their time in the pool, so their blocks spare memory.
std::size_t rows_in_block(std::size_t row_bytes) noexcept {
  const std::size_t bytes = std::clamp(1024 * row_bytes, limits::kShortMessageBytes, limits::kMessageBytes);
  return std::bit_floor(std::max<std::size_t>(bytes / row_bytes, 1));
}

}  // namespace

RowBlocks::RowBlocks(MessageMemory& memory, std::size_t row_bytes) noexcept
    : memory_(memory), row_bytes_(row_bytes), shift_(std::countr_zero(rows_in_block(row_bytes))) {}

MessageBuffer RowBlocks::allocate() {
  const Lock lock(mutex_);
  if (spares_.empty()) return {memory_, row_bytes_ << shift_};
  MessageBuffer block = std::move(spares_.back());
  spares_.pop_back();
  return block;
}

// After a failure the endpoint may still write into a block, and the next rows in it could be saved.
void RowBlocks::take_back(MessageBuffer block) noexcept {
  const Lock lock(mutex_);
  if (memory_.has_exposed_blocks() || (spares_.size() + 1) * block.bytes().size() > kMaxSpareBytes) return;
  try {
    spares_.push_back(std::move(block));
  } catch (const std::bad_alloc&) {
    // The block is freed.
  }
}

}  // namespace gossamer
