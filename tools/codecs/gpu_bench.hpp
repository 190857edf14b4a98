#pragma once

#include <string>
#include <vector>

#include "lib/device/device_memory.hpp"
#include "lib/device/device_stream.hpp"
#include "tools/gpu_check/gpu.hpp"

namespace gossamer {
class FactorCodec;
class IntegerSum;
}  // namespace gossamer

namespace gossamer::tools {

/// Times the codecs' kernels on the first GPU, on a tensor in its memory.
class GpuBench {
 public:
  /// Throws `unsupported` if there is no GPU, or none that the kernels can run on.
  explicit GpuBench(std::size_t count);

  struct Rates {
    double encode = 0;  ///< GB of input per second; 0 if there are no kernels for the codec
    double decode = 0;
  };
  Rates measure(const std::string& spec);
  [[nodiscard]] std::string name() const { return gpu_.describe(); }

 private:
  Rates measure_largest(std::size_t k);
  Rates measure_digits(const IntegerSum& codec);
  Rates measure_factors(const FactorCodec& codec);
  /// GB/s of a tensor of count_ values whose work launch(stream) starts.
  template <typename Launch>
  double rate(const Launch& launch);

  Gpu gpu_;
  const DeviceKernels& kernels_;
  std::size_t cols_;  // of the tensor, as a matrix
  std::size_t count_;
  std::vector<float> normal_;  // which every measurement begins with
  DeviceStream stream_;
  DeviceBuffer values_;
  DeviceBuffer payload_;
  PinnedBuffer not_finite_;
};

}  // namespace gossamer::tools
