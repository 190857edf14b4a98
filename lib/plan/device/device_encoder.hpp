#pragma once

#include <cstdint>
#include <span>

#include "compress/integer_sums/integer_sum.hpp"
#include "lib/collectives/device_reducer.hpp"
#include "lib/engine/call.hpp"

namespace gossamer {

/// Takes out of a tensor on the device, before its payloads are summed, what the codec sends of it.
class DeviceEncoder {
 public:
  virtual ~DeviceEncoder() = default;
  /// The values become scale · (values + residual), and then, if there is a residual, what is not sent.
  virtual Task run(Call& call, cuda::Values values, float scale, StepContext context) = 0;
};

}  // namespace gossamer
