#include "lib/pool/rows.hpp"

namespace gossamer {

Rows::~Rows() {
  for (MessageBuffer& block : blocks_) source_->take_back(std::move(block));
}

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
