#pragma once

#include <cstdint>
#include <optional>

#include "lib/device/device_stream.hpp"

namespace gossamer {

class PinnedBuffer;

/// A CUDA stream that belongs to the program. One thread at a time.
class ProgramStream {
 public:
  /// `stream`: a cudaStream_t; null for the default stream. `data`: memory that the stream works on; empty for host
  /// memory. Throws `argument` if they are of different devices; `unsupported` if the program records a CUDA graph on
  /// the stream, or has not loaded CUDA.
  ProgramStream(void* stream, const std::optional<DeviceAllocation>& data);

  /// The stream's device and CUDA context.
  [[nodiscard]] const DeviceAllocation& place() const noexcept { return place_; }
  /// Whether the default stream waits for this one.
  [[nodiscard]] bool is_blocking() const;
  void record(DeviceEvent& event) { event.record(stream_); }
  /// What the program gives to its stream from now on waits for all work that `other` has been given.
  void follow(DeviceStream& other);
  /// What the program gives to its stream from now on waits until `number`, in pinned memory, is `value` or larger (a
  /// number that has passed 2^32 - 1 counts as larger). Throws `unsupported` if the driver is older than CUDA 11.7.
  void await(const std::uint32_t& number, std::uint32_t value);

 private:
  const CudaDriver& driver_;
  void* stream_;
  DeviceAllocation place_;
};

/// Keeps streams of the program waiting. Any thread may open it.
class StreamGate {
 public:
  explicit StreamGate(const DeviceAllocation& place);
  ~StreamGate();
  StreamGate(StreamGate&&) = delete;

  /// What the program gives to `stream` from now on waits until open() has been called as often as close().
  void close(ProgramStream& stream);
  void open() noexcept;
  /// Whether a stream of the process may be waiting for a gate. No device memory may then be allocated.
  static bool any_is_closed() noexcept;

 private:
  /// A stream may read the number that it waits for after the gate has been opened, and destroyed. So the memory is
  /// never freed; the next gate gets it, and counts on.
  struct Counter {
    PinnedBuffer* memory = nullptr;  ///< of the number of open() calls
    std::uint32_t closed = 0;        ///< number of close() calls

    // Order of memory: open() adds to this number with release, after the call's last access to its data. The acquiring
    // side is the stream's wait, which CUDA orders before the stream's later work.
    [[nodiscard]] std::uint32_t& opened() const noexcept;
  };
  struct Unused;
  static Unused& unused();

  Counter counter_;
};

}  // namespace gossamer
