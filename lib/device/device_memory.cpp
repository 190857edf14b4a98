#include "lib/device/device_memory.hpp"

#include <algorithm>
#include <cstdint>

namespace gossamer {

DeviceBuffer::DeviceBuffer(std::size_t bytes, const DeviceAllocation& place) : place_(place) {
  unsigned long long address = 0;
  CudaDriver::get().allocate_device_.call_in(place_, &address, std::max<std::size_t>(bytes, 1));
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the driver calls an address by its number.
  memory_ = reinterpret_cast<std::byte*>(static_cast<std::uintptr_t>(address));
}

DeviceBuffer::~DeviceBuffer() {
  CudaDriver::get().free_device_.try_in(place_, reinterpret_cast<std::uintptr_t>(memory_));
}

PinnedBuffer::PinnedBuffer(std::size_t bytes, const DeviceAllocation& place) : place_(place), bytes_(bytes) {
  constexpr unsigned kPortable = 1;  // CU_MEMHOSTALLOC_PORTABLE: pinned for all contexts
  void* memory = nullptr;
  CudaDriver::get().allocate_pinned_.call_in(place_, &memory, std::max<std::size_t>(bytes, 1), kPortable);
  memory_ = static_cast<std::byte*>(memory);
}

PinnedBuffer::~PinnedBuffer() {
  CudaDriver::get().free_pinned_.try_in(place_, memory_);
}

}  // namespace gossamer
