#pragma once

#include "lib/device/device_memory.hpp"
#include "lib/device/device_stream.hpp"
#include "lib/plan/magnitude.hpp"

namespace gossamer {

class DeviceKernels;

/// Does for values in device memory what magnitude_of() does, with the same results.
class DeviceMagnitude {
 public:
  /// On the device, and in the CUDA context, of `place`. Throws `unsupported` if the device cannot run the kernels.
  explicit DeviceMagnitude(const DeviceAllocation& place);

  [[nodiscard]] const DeviceAllocation& place() const noexcept { return stream_.place(); }
  /// Blocks. Returns 0 if the device fails: the sum that follows then reports the failure.
  [[nodiscard]] Magnitude of(DType type, Bytes values, Sample sample);

 private:
  const DeviceKernels& kernels_;
  PinnedBuffer heads_;  // Each block of the kernel writes its largest head here.
  DeviceStream stream_;
};

}  // namespace gossamer
