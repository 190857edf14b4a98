#include "tools/gpu_check/gpu.hpp"

namespace gossamer::tools {

Gpu::Gpu()
    : memory_(1, 0), place_(CudaDriver::get().find(memory_.data()).value()), kernels_(DeviceKernels::in(place_)) {}

std::string Gpu::describe() const {
  const int version = CudaDriver::version();
  return sentence(DeviceArray::name_of_device(place_.device), ", driver for CUDA ", version / 1000, ".",
                  version % 1000 / 10);
}

}  // namespace gossamer::tools
