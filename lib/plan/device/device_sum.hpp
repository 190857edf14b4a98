#pragma once

#include <memory>
#include <optional>

#include "lib/device/device_memory.hpp"
#include "lib/device/device_stream.hpp"
#include "lib/plan/device/device_method.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// Sums of a tensor in device memory, most of whose work the device does. The other ranks need not do the same: the
/// sums of tensors in host memory end with the same bits.
class DeviceSum {
 public:
  /// Says what lacks kernels, and what to take instead. Empty if the codec and the tensor's type have kernels.
  static std::string_view obstacle(const Shape& shape, const TensorState& state);

  /// On the device, and in the CUDA context, of `place`. `state` must outlive this object. Throws `unsupported` if the
  /// device has too little memory, or cannot run the kernels.
  DeviceSum(const SumRanks& ranks, const Shape& shape, TensorState& state, const DeviceAllocation& place);

  [[nodiscard]] const DeviceAllocation& place() const noexcept { return stream_.place(); }
  /// Whether the codec can take the tensor's values: a lossy one takes no NaN and no infinity. Blocks. Throws
  /// `unsupported` if the device cannot run the kernels.
  [[nodiscard]] bool can_take(const std::byte* data);
  /// Replaces `data` by the sum over the ranks times `mean`.
  Task run(Call& call, std::byte* data, float mean, StepContext context);
  /// Copies the residual to host memory if it is on the device, which keeps it.
  void mirror_residual();
  /// Moves the residual to host memory if it is on the device.
  void return_residual();

  /// Bytes of host memory.
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return method_->memory_bytes(); }

 private:
  void take_residual();
  /// Fills floats_ from a tensor of 16-bit floats.
  float* widen(const std::byte* data);

  std::size_t count_;
  DType dtype_;
  const DeviceKernels& kernels_;
  TensorState& state_;
  DeviceStream stream_;
  PinnedBuffer not_finite_;               // set by the kernel of can_take()
  std::optional<DeviceBuffer> residual_;  // none without error feedback
  std::optional<DeviceBuffer> floats_;    // a lossy codec works on this copy of 16-bit floats
  bool has_residual_ = false;             // and not state_
  BusyClock clock_;
  StreamSignal work_;
  std::unique_ptr<DeviceMethod> method_;
};

}  // namespace gossamer
