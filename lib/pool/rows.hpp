#pragma once

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <span>
#include <vector>

#include "lib/engine/buffer.hpp"

namespace gossamer {

/// Rows on their way to another rank. They lie in blocks, and each block is one message. A message that is not full is
/// the last, so the ranks need not tell each other how many rows will come.
class Rows {
 public:
  Rows(MessageMemory& memory, std::size_t row_bytes) noexcept;

  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] const std::byte* operator[](std::size_t row) const noexcept { return address_of(row); }
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return blocks_.size() * block_bytes(); }

  void append(const std::byte* row) {
    if (size_ >> shift_ == blocks_.size()) blocks_.emplace_back(*memory_, block_bytes());
    std::memcpy(address_of(size_++), row, row_bytes_);
  }
  void drop_last() noexcept { --size_; }

  [[nodiscard]] std::size_t messages() const noexcept { return (size_ >> shift_) + 1; }
  [[nodiscard]] Bytes message(std::size_t number) const noexcept;
  /// Returns the memory for the next message that arrives.
  MutableBytes receive_buffer() { return blocks_.emplace_back(*memory_, block_bytes()).bytes(); }
  /// Takes the rows of that message, and returns whether a further message follows. Throws `corrupt`.
  bool take_received(std::size_t bytes);

 private:
  [[nodiscard]] std::size_t block_bytes() const noexcept { return row_bytes_ << shift_; }
  [[nodiscard]] std::byte* address_of(std::size_t row) const noexcept {
    return blocks_[row >> shift_].bytes().data() + (row & ((std::size_t{1} << shift_) - 1)) * row_bytes_;
  }

  MessageMemory* memory_;
  std::size_t row_bytes_;
  int shift_;  // A block has two to this power of rows.
  std::vector<MessageBuffer> blocks_;
  std::size_t size_ = 0;
};

/// Calls visit(row) for all rows, and spreads each source evenly over the calls. So no source's rows count as newer
/// than those of the other sources.
template <typename Visit>
void for_each_in_turn(std::span<const Rows> sources, const Visit& visit) {
  struct Turn {
    std::size_t next = 0;
    std::size_t credit = 0;
  };
  std::vector<Turn> turns(sources.size());
  std::size_t most = 0;
  for (const Rows& source : sources) most = std::max(most, source.size());
  for (std::size_t round = 0; round < most; ++round) {
    for (std::size_t i = 0; i < sources.size(); ++i) {
      Turn& turn = turns[i];
      turn.credit += sources[i].size();
      if (turn.credit < most) continue;
      turn.credit -= most;
      visit(sources[i][turn.next++]);
    }
  }
}

}  // namespace gossamer
