#pragma once

#include <vector>

#include "base/mutex.hpp"
#include "lib/engine/buffer.hpp"

namespace gossamer {

/// Hands out the blocks in which a pool's rows travel, and keeps some that have come back: fresh pages cost several
/// times the copy into them. For any thread.
class RowBlocks {
 public:
  static constexpr std::size_t kMaxSpareBytes = std::size_t{64} << 20;

  RowBlocks(MessageMemory& memory, std::size_t row_bytes) noexcept;

  [[nodiscard]] std::size_t row_bytes() const noexcept { return row_bytes_; }
  /// A block has two to this power of rows.
  [[nodiscard]] int shift() const noexcept { return shift_; }

  [[nodiscard]] MessageBuffer allocate();
  void take_back(MessageBuffer block) noexcept;

 private:
  MessageMemory& memory_;
  const std::size_t row_bytes_;
  const int shift_;
  Mutex mutex_;
  std::vector<MessageBuffer> spares_ GOSSAMER_GUARDED_BY(mutex_);
};

}  // namespace gossamer
