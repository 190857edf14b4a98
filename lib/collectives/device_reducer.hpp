#pragma once

#include <cstddef>
#include <memory>

#include "compress/integer_sums/integer_sum.hpp"
#include "lib/collectives/reducer.hpp"
#include "lib/collectives/stream_signal.hpp"
#include "lib/device/device_kernels.hpp"

namespace gossamer {

/// What the reducers of a tensor in device memory share.
struct DeviceWork {
  Engine& engine;
  const DeviceKernels& kernels;
  DeviceAllocation place;  ///< the device and the CUDA context in which the kernels run
  BusyClock& clock;
};

inline cuda::Values device_values(const Operands& operands, Chunk chunk) noexcept {
  float* const residual = operands.residual == nullptr ? nullptr : operands.residual + chunk.offset;
  return {reinterpret_cast<float*>(operands.data) + chunk.offset, residual, chunk.count};
}

/// `dtype` is float16 or bfloat16.
inline cuda::Halves device_halves(DType dtype, const std::byte* data, std::size_t count) noexcept {
  return {reinterpret_cast<std::uint16_t*>(const_cast<std::byte*>(data)), count,
          dtype == DType::float16 ? cuda::Format::float16 : cuda::Format::bfloat16};
}

// Reducers whose operands' `data` and `residual` are in device memory. Their payloads, results and residuals have the
// bits that the codec gives on the processor. Slots should be pinned.

/// For codecs with a Format: kernels encode, add and decode. `longest`: elements of the longest message or, if messages
/// are `framed`, of the longest chunk. Payloads are copied into frames as soon as a function has returned them, so that
/// every function then blocks until the device has ended its work.
std::unique_ptr<Reducer> make_device_reducer(const DeviceWork& work, cuda::Format format, std::size_t longest,
                                             bool framed);

/// For uncompressed tensors of 16-bit floats.
std::unique_ptr<Reducer> make_device_halves_reducer(const DeviceWork& work, const InPlaceCodec& codec, DType dtype,
                                                    std::size_t longest);

/// For codecs that SendLargest: the processor encodes and merges what a device has taken out of the tensor before, and
/// kernels put the sums in its place.
std::unique_ptr<Reducer> make_device_merge_reducer(const DeviceWork& work, MergeableCodec& codec,
                                                   const ReducerSize& size, Slots& slots);

/// The same for codecs that send digits. `digits`: where those of all the tensor's values will be when a call begins.
std::unique_ptr<Reducer> make_device_digit_reducer(const DeviceWork& work, IntegerSum& codec,
                                                   std::span<const std::uint8_t> digits, const ReducerSize& size,
                                                   Slots& slots);

}  // namespace gossamer
