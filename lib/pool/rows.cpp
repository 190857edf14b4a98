#include "lib/pool/rows.hpp"

#include <bit>

namespace gossamer {
namespace {

/// Long blocks spare system calls. Short rows take most of their time in the pool, so their blocks spare memory.
std::size_t rows_in_block(std::size_t row_bytes) noexcept {
  const std::size_t bytes = std::clamp(1024 * row_bytes, limits::kShortMessageBytes, limits::kMessageBytes);
  return std::bit_floor(std::max<std::size_t>(bytes / row_bytes, 1));
}

}  // namespace

Rows::Rows(MessageMemory& memory, std::size_t row_bytes) noexcept
    : memory_(&memory), row_bytes_(row_bytes), shift_(std::countr_zero(rows_in_block(row_bytes))) {}

Bytes Rows::message(std::size_t number) const noexcept {
  const std::size_t bytes = std::min(size_ * row_bytes_ - number * block_bytes(), block_bytes());
  return bytes == 0 ? Bytes() : blocks_[number].bytes().first(bytes);
}

bool Rows::take_received(std::size_t bytes) {
  if (bytes % row_bytes_ != 0) fail(Status::corrupt, "rows of ", row_bytes_, " bytes arrived as ", bytes, " bytes");
  size_ += bytes / row_bytes_;
  return bytes == block_bytes();
}

}  // namespace gossamer
