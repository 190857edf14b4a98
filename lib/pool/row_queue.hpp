#pragma once

#include <algorithm>
#include <cstring>
#include <deque>
#include <vector>

#include "lib/engine/buffer.hpp"

namespace gossamer {

/// Rows, first in, first out. Its memory follows the number of rows.
class RowQueue {
 public:
  explicit RowQueue(std::size_t row_bytes)
      : row_bytes_(row_bytes), block_bytes_(std::max<std::size_t>(kBlockBytes / row_bytes, 1) * row_bytes) {}

  [[nodiscard]] std::size_t size() const noexcept { return bytes_ / row_bytes_; }
  [[nodiscard]] bool empty() const noexcept { return bytes_ == 0; }

  /// Appends all rows, or none.
  void push(Bytes rows) {
    while (blocks_.size() * block_bytes_ < head_ + bytes_ + rows.size()) add_block();
    while (!rows.empty()) {
      const std::size_t end = head_ + bytes_;
      const std::size_t bytes = std::min(rows.size(), block_bytes_ - end % block_bytes_);
      std::memcpy(&blocks_[end / block_bytes_].bytes()[end % block_bytes_], rows.data(), bytes);
      bytes_ += bytes;
      rows = rows.subspan(bytes);
    }
  }
  /// Returns some of the oldest rows, at least one. The queue must have rows.
  [[nodiscard]] Bytes front() const noexcept {
    return blocks_.front().bytes().subspan(head_, std::min(bytes_, block_bytes_ - head_));
  }
  void pop(std::size_t rows) {
    bytes_ -= rows * row_bytes_;
    for (head_ += rows * row_bytes_; head_ >= block_bytes_; head_ -= block_bytes_) {
      if (spares_.size() * block_bytes_ < kMaxSpareBytes) spares_.push_back(std::move(blocks_.front()));
      blocks_.pop_front();
    }
  }

 private:
  static constexpr std::size_t kBlockBytes = std::size_t{64} << 10;
  static constexpr std::size_t kMaxSpareBytes = std::size_t{1} << 20;  // Spare blocks save page faults.

  void add_block() {
    if (spares_.empty()) spares_.emplace_back(block_bytes_);
    blocks_.push_back(std::move(spares_.back()));
    spares_.pop_back();
  }

  std::size_t row_bytes_;
  std::size_t block_bytes_;
  std::deque<Buffer> blocks_;
  std::vector<Buffer> spares_;
  std::size_t head_ = 0;  // The oldest row begins at this byte of the first block.
  std::size_t bytes_ = 0;
};

}  // namespace gossamer
