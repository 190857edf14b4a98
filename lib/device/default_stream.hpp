#pragma once

#include "lib/device/cuda_driver.hpp"

namespace gossamer {

/// CUDA's default stream waits for every blocking stream of its context, and so for an all-reduce that such a stream
/// waits for. A call of the host must not wait for the default stream then: another rank may make that call before it
/// makes the all-reduce.
///
/// An object lives as long as a blocking stream waits for an all-reduce.
class DefaultStreamHold {
 public:
  DefaultStreamHold();
  ~DefaultStreamHold();
  DefaultStreamHold(DefaultStreamHold&&) = delete;
};

/// Blocks until the device has ended what the program has given to its default stream. While a DefaultStreamHold lives,
/// it only waits for copies to the allocation that cudaMemcpy() has left under way, as it does from pageable memory.
void await_default_stream(const DeviceAllocation& allocation);

}  // namespace gossamer
