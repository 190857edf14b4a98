#pragma once

#include "lib/collectives/device_reducer.hpp"
#include "lib/device/device_memory.hpp"

namespace gossamer {

/// Chooses on the device what a codec sends of a tensor in device memory.
class DeviceSelection {
 public:
  /// `count`: elements of the tensor, less than 2^32.
  DeviceSelection(const DeviceWork& work, SendsLargest& codec, std::size_t count);

  /// Takes the largest values and hands them to the codec. The values become scale · (values + residual), and then,
  /// if there is a residual, what is not sent.
  Task run(Call& call, cuda::Values values, float scale);

 private:
  const DeviceKernels& kernels_;
  SendsLargest& codec_;
  std::size_t most_;  // entries
  DeviceStream stream_;
  DeviceBuffer on_device_;  // indices and values of the entries
  DeviceBuffer scratch_;
  PinnedBuffer entries_;  // their number, indices and values
  StreamSignal work_;
};

}  // namespace gossamer
