#include "lib/pool/send_buffers.hpp"

namespace gossamer {

SendBuffers::SendBuffers(const DealHop& hop, CounterRandom random, MessageMemory& memory, std::size_t row_bytes)
    : hop_(&hop), random_(random) {
  by_destination_.reserve(hop.destinations.size());
  while (by_destination_.size() < hop.destinations.size()) by_destination_.emplace_back(memory, row_bytes);
}

void SendBuffers::cut_to(std::size_t size) noexcept {
  while (size_ > size) by_destination_[destination_of(--size_)].drop_last();
}

void SendBuffers::for_each(FunctionRef<void(const std::byte*)> visit) const {
  std::vector<std::size_t> next(by_destination_.size());
  for (std::size_t row = 0; row < size_; ++row) {
    const std::size_t to = destination_of(row);
    visit(by_destination_[to][next[to]++]);
  }
}

std::size_t SendBuffers::memory_bytes() const noexcept {
  std::size_t bytes = 0;
  for (const Rows& rows : by_destination_) bytes += sizeof rows + rows.memory_bytes();
  return bytes;
}

}  // namespace gossamer
