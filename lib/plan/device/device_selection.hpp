#pragma once

#include "lib/device/device_memory.hpp"
#include "lib/plan/device/device_encoder.hpp"

namespace gossamer {

/// Chooses on the device what a codec sends of a tensor in device memory.
class DeviceSelection final : public DeviceEncoder {
 public:
  /// `count`: elements of the tensor, less than 2^32.
  DeviceSelection(const DeviceWork& work, SendsLargest& codec, std::size_t count);

  /// Takes the largest values and hands them to the codec.
  Task run(Call& call, cuda::Values values, float scale, StepContext context) override;

 private:
  const cuda::Kernels& kernels_;
  SendsLargest& codec_;
  std::size_t most_;  // entries
  DeviceStream stream_;
  DeviceBuffer on_device_;  // indices and values of the entries
  DeviceBuffer scratch_;
  PinnedBuffer entries_;  // their number, indices and values
  StreamSignal work_;
};

}  // namespace gossamer
