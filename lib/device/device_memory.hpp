#pragma once

#include <cstddef>

#include "base/bytes.hpp"
#include "lib/device/cuda_driver.hpp"

namespace gossamer {

/// Owns device memory.
class DeviceBuffer {
 public:
  /// On the device, and in the CUDA context, of `place`. Throws `unsupported` if there is not enough memory.
  DeviceBuffer(std::size_t bytes, const DeviceAllocation& place);
  ~DeviceBuffer();
  DeviceBuffer(DeviceBuffer&&) = delete;

  [[nodiscard]] std::byte* data() const noexcept { return memory_; }

 private:
  DeviceAllocation place_;
  std::byte* memory_ = nullptr;
};

/// Owns page-locked host memory, which devices access directly and copy from and to at their full speed.
class PinnedBuffer {
 public:
  /// Throws `unsupported` if the driver refuses.
  PinnedBuffer(std::size_t bytes, const DeviceAllocation& place);
  ~PinnedBuffer();
  PinnedBuffer(PinnedBuffer&&) = delete;

  [[nodiscard]] MutableBytes bytes() const noexcept { return {memory_, bytes_}; }
  /// A word of the buffer, which a kernel may set.
  [[nodiscard]] std::uint32_t& flag(int at = 0) const noexcept { return reinterpret_cast<std::uint32_t*>(memory_)[at]; }

 private:
  DeviceAllocation place_;
  std::size_t bytes_;
  std::byte* memory_ = nullptr;
};

}  // namespace gossamer
