#pragma once

#include <cstddef>
#include <memory>

#include "lib/device/cuda_driver.hpp"

namespace gossamer {

/// A point in the work of a stream.
class DeviceEvent {
 public:
  /// For streams in the CUDA context of `place`.
  explicit DeviceEvent(const DeviceAllocation& place);
  ~DeviceEvent();
  DeviceEvent(DeviceEvent&&) = delete;

  /// Moves the event behind all work that `stream`, a CUstream, has been given so far.
  void record(void* stream);
  /// Throws `unsupported` if work of the stream has failed.
  [[nodiscard]] bool is_reached() const;
  /// Blocks until the event is reached. Throws as is_reached().
  void await() const;

 private:
  friend class ProgramStream;

  const CudaDriver& driver_;
  DeviceAllocation place_;
  void* event_ = nullptr;
};

/// Copies and kernels that a device carries out one after the other, while the processor goes on. One thread at a time.
/// No stream of the program's waits for this one, nor does this one for them. Functions throw `unsupported` with the
/// driver's explanation if it refuses the work, or if earlier work has failed.
///
/// All objects in a CUDA context share two streams of the driver's, unless made by alone(). A device has few hardware
/// queues, and a stream of the program's may wait for the library: in the queue of such a stream the library's work
/// would never begin.
class DeviceStream {
 public:
  /// On the device, and in the CUDA context, of `place`.
  explicit DeviceStream(const DeviceAllocation& place);
  /// With a stream of the driver's that no other object has, for work that waits for other ranks.
  static DeviceStream alone(const DeviceAllocation& place) { return {place, new_stream(place)}; }
  /// Another object for the same stream of the driver's, with a mark of its own.
  [[nodiscard]] DeviceStream join() const { return {place_, stream_}; }
  ~DeviceStream();
  DeviceStream(DeviceStream&&) = delete;

  [[nodiscard]] const DeviceAllocation& place() const noexcept { return place_; }
  /// Between host and device memory, in either direction. Host memory should be pinned.
  void copy(void* to, const void* from, std::size_t bytes);
  /// Sets every byte of device memory to `value`.
  void fill(void* memory, unsigned char value, std::size_t bytes);
  /// `launch(stream)` starts a kernel and returns its CUresult.
  template <typename Launch>
  void run(const Launch& launch) {
    const CudaDriver::InContext context(place_);
    driver_.expect_success(launch(stream_.get()), "cuLaunchKernel");
  }

  /// Blocks until all work has ended.
  void synchronise();
  /// Remembers the work given so far for has_reached_mark().
  void mark() { mark_.record(stream_.get()); }
  [[nodiscard]] bool has_reached_mark() const { return mark_.is_reached(); }

 private:
  friend class ProgramStream;
  DeviceStream(const DeviceAllocation& place, std::shared_ptr<void> stream);
  static std::shared_ptr<void> new_stream(const DeviceAllocation& place);
  static std::shared_ptr<void> share_stream(const DeviceAllocation& place);

  const CudaDriver& driver_;
  DeviceAllocation place_;
  DeviceEvent mark_;
  std::shared_ptr<void> stream_;  // the CUstream
};

}  // namespace gossamer
