#pragma once

#include <string>
#include <string_view>

#include "lib/device/device_kernels.hpp"
#include "tools/perf/device_array.hpp"

namespace gossamer::tools {

constexpr std::string_view name_of(cuda::Format format) noexcept {
  constexpr std::string_view names[] = {"float32", "float16", "bfloat16", "int8", "int4"};
  return names[static_cast<int>(format)];
}
inline constexpr cuda::Format kFormats[] = {cuda::Format::float32, cuda::Format::int8, cuda::Format::int4,
                                            cuda::Format::float16, cuda::Format::bfloat16};

/// The first GPU of this machine.
class Gpu {
 public:
  /// Throws `unsupported` if there is none, or if the kernels cannot run on it.
  Gpu();

  /// Its name, and which CUDA its driver is for.
  [[nodiscard]] std::string describe() const;
  [[nodiscard]] const DeviceKernels& kernels() const noexcept { return kernels_; }
  /// For the constructors of buffers and streams.
  [[nodiscard]] const DeviceAllocation& place() const noexcept { return place_; }

 private:
  DeviceArray memory_;
  DeviceAllocation place_;
  const DeviceKernels& kernels_;
};

}  // namespace gossamer::tools
