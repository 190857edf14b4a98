#include "lib/collectives/kept_payloads.hpp"

#include <algorithm>

namespace gossamer {

void KeptPayloads::arrange(const Partition& partition, std::size_t digit, const Codec& codec) {
  const auto length = [&](std::size_t slab) { return codec.max_payload(partition.chunks(slab, digit, 1).count); };
  places_.clear();
  ranks_ = partition.ranks;
  std::size_t of_each = 0;
  for (std::size_t slab = 0; slab < partition.slabs(); ++slab) of_each += Slots::room_for(length(slab));
  if (memory_.bytes().size() < (ranks_ - 1) * of_each) {
    memory_.resize(ranks_ * of_each);  // That is enough for larger teams, too.
    std::ranges::fill(memory_.bytes(), std::byte{0});
  }
  Slots slots(memory_.bytes());
  for (std::size_t slab = 0; slab < partition.slabs(); ++slab) {
    for (std::size_t sender = 0; sender < ranks_; ++sender)
      places_.push_back(slots.take(sender == digit ? 0 : length(slab)));
  }
}

MutableBytes KeptPayloads::place(std::size_t slab, std::size_t sender) const noexcept {
  const std::size_t index = slab * ranks_ + sender;
  return sender < ranks_ && index < places_.size() ? places_[index] : MutableBytes();
}

}  // namespace gossamer
