#include "lib/pool/hand.hpp"

namespace gossamer {

Hand::Hand(const DealHop& hop, Chance chance, MessageMemory& memory, std::size_t row_bytes)
    : hop_(&hop), chance_(chance) {
  by_way_.reserve(hop.ways.size());
  while (by_way_.size() < hop.ways.size()) by_way_.emplace_back(memory, row_bytes);
}

void Hand::cut_to(std::size_t size) noexcept {
  while (size_ > size) by_way_[way_of(--size_)].drop_last();
}

void Hand::for_each(FunctionRef<void(const std::byte*)> visit) const {
  std::vector<std::size_t> next(by_way_.size());
  for (std::size_t row = 0; row < size_; ++row) {
    const std::size_t way = way_of(row);
    visit(by_way_[way][next[way]++]);
  }
}

std::size_t Hand::memory_bytes() const noexcept {
  std::size_t bytes = 0;
  for (const Rows& rows : by_way_) bytes += sizeof rows + rows.memory_bytes();
  return bytes;
}

}  // namespace gossamer
