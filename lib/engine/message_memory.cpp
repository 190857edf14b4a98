#include "lib/engine/message_memory.hpp"

namespace gossamer {

void MessageMemory::expose(const std::byte* address) noexcept {
  const std::lock_guard lock(mutex_);
  any_exposed_ = true;
  try {
    exposed_.try_emplace(address, nullptr, nullptr);
  } catch (const std::bad_alloc&) {
    has_lost_track_ = true;
  }
}

void MessageMemory::take_back(Block block, Bytes bytes) noexcept {
  if (!any_exposed_) return;
  const std::lock_guard lock(mutex_);
  if (has_lost_track_) block.get_deleter() = [](void*) {};
  const auto first = exposed_.lower_bound(bytes.data());
  if (first != exposed_.lower_bound(bytes.data() + bytes.size())) first->second = std::move(block);
}

}  // namespace gossamer
