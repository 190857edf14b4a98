// A part of libtorch.hpp: where the library gets the values of a tensor that is on an accelerator.
#ifndef GOSSAMER_LIBTORCH_DEVICES_HPP
#define GOSSAMER_LIBTORCH_DEVICES_HPP

#include <ATen/detail/CUDAHooksInterface.h>
#include <c10/core/DeviceGuard.h>
#include <c10/core/impl/VirtualGuardImpl.h>
#include <torch/types.h>
#include <torch/utils.h>

namespace goss::detail {

/// Whether the library works on this device's memory. Under ROCm a device is called CUDA, too.
inline bool is_nvidia(const torch::Device& device) {
  return device.is_cuda() && !at::detail::getCUDAHooks().hasROCM();
}

/// Returns an empty tensor in host memory for copies from and to a device. It is pinned, if the device can pin.
inline torch::Tensor host_memory(torch::IntArrayRef shape, torch::ScalarType type, const torch::Device& device) {
  if (device.is_cpu()) return torch::empty(shape, torch::dtype(type));
  const c10::DeviceGuard guard(device);
  try {
    return torch::empty(shape, torch::dtype(type).pinned_memory(true));
  } catch (const c10::Error&) {
    return torch::empty(shape, torch::dtype(type));
  }
}

/// Returns a dense copy in row-major order, with its values in place. The copy is in host memory unless it may stay on
/// a device that the library works on.
inline torch::Tensor dense_copy(const torch::Tensor& tensor, torch::ScalarType type, bool may_stay) {
  const torch::NoGradGuard no_grad;
  const torch::Device device = tensor.device();
  const bool stays = may_stay && is_nvidia(device);
  torch::Tensor copy = stays ? torch::empty(tensor.sizes(), torch::dtype(type).device(device))
                             : host_memory(tensor.sizes(), type, device);
  copy.copy_(tensor.layout() == torch::kStrided ? tensor : tensor.to_dense());
  if (stays) c10::impl::VirtualGuardImpl(device.type()).getStream(device).synchronize();
  return copy;
}

inline torch::Tensor host_copy(const torch::Tensor& tensor) {
  return dense_copy(tensor, tensor.scalar_type(), false);
}

}  // namespace goss::detail

#endif
