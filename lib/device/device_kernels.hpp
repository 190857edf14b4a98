#pragma once

#include <map>
#include <span>
#include <string_view>

#include "compress/cuda/kernels.hpp"
#include "lib/device/cuda_driver.hpp"

namespace gossamer {

/// The codecs' kernels in one CUDA context. The library contains them as PTX, which the driver compiles for the GPU.
///
/// Pointers are to memory that the device can access. Every function returns at once, and its kernel starts when the
/// stream has come to it. The functions return a CUresult, and belong inside DeviceStream::run(). Any thread may call.
class DeviceKernels {
 public:
  /// The first call in a context loads all kernels, for which CUDA may wait for all streams. Throws `unsupported`, with
  /// the cause and the cure, if they cannot run there.
  static const DeviceKernels& in(const DeviceAllocation& place);
  static std::string_view ptx() noexcept;

  int hop(cuda::Stream stream, cuda::Format format, const cuda::Hop& work) const;
  /// Sets `not_finite` to 1 if a new value is NaN or infinite.
  int place(cuda::Stream stream, cuda::Format format, const cuda::Place& work, std::uint32_t* not_finite) const;
  /// Sets `not_finite` to 1 if one of `count` values is NaN or infinite.
  int look(cuda::Stream stream, const float* values, std::size_t count, std::uint32_t* not_finite) const;
  /// Looks at the words 0, stride, 2 · stride, … without their upper bits. Each number of `largest` gets the maximum of
  /// a part of these words.
  int largest_heads(cuda::Stream stream, std::span<const std::uint16_t> words, std::size_t stride,
                    std::span<std::uint16_t> largest) const;
  /// These two do what stage_in() and stage_out() do. widen() also looks at the values.
  int widen(cuda::Stream stream, const cuda::Halves& from, float* to, std::uint32_t* not_finite) const;
  int narrow(cuda::Stream stream, const float* from, const cuda::Halves& to) const;
  int add_halves(cuda::Stream stream, const cuda::AddHalves& work) const;
  int take_largest(cuda::Stream stream, const cuda::Largest& work) const;
  int scatter(cuda::Stream stream, const cuda::Scatter& work) const;
  /// `sums` gets one for each `tile` values. `centred`: c is the first value, else 0.
  int survey(cuda::Stream stream, std::span<const float> values, std::size_t tile, bool centred,
             cuda::TileSums* sums) const;
  int round(cuda::Stream stream, const cuda::Digits& work) const;
  /// Sets `not_finite` to 1 if a new value is NaN or infinite.
  int place_planes(cuda::Stream stream, const cuda::PlacePlanes& work, std::uint32_t* not_finite) const;
  int multiply(cuda::Stream stream, const cuda::Product& work) const;
  int place_product(cuda::Stream stream, const cuda::PlaceProduct& work) const;

 private:
  class Launches;

  /// Returns a CUresult. Writes the compiler's words into `log`.
  int load(std::span<char> log);

  std::map<std::string_view, void*> functions_;  // A CUfunction for the name of each kernel.
};

}  // namespace gossamer
