#pragma once

#include <memory>

#include "compress/low_rank/factor_codec.hpp"
#include "lib/collectives/device_reducer.hpp"
#include "lib/engine/call.hpp"
#include "lib/plan/sum_ranks.hpp"

namespace gossamer {

/// How values in device memory are summed over the ranks with the help of the device. There is a subclass for each kind
/// of codec. One call at a time.
class DeviceMethod {
 public:
  virtual ~DeviceMethod() = default;
  /// Replaces the values by their sum over the ranks times `mean`. What is not sent becomes the residual.
  virtual Task run(Call& call, cuda::Values values, float mean, StepContext context) = 0;
  /// Bytes of host memory.
  [[nodiscard]] virtual std::size_t memory_bytes() const noexcept = 0;
};

/// For a Codec that works on devices, and for uncompressed 16-bit floats, which then stand in place of the floats.
std::unique_ptr<DeviceMethod> make_device_steps(const SumRanks& ranks, const Shape& shape, Codec& codec,
                                                const DeviceWork& work);

/// `keeps_residual`: whether there will be one.
std::unique_ptr<DeviceMethod> make_device_factors(const SumRanks& ranks, const Shape& shape, FactorCodec& codec,
                                                  bool keeps_residual, const DeviceWork& work);

}  // namespace gossamer
