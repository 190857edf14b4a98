#pragma once

#include <cstddef>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "lib/device/device_memory.hpp"
#include "lib/device/program_stream.hpp"

namespace gossamer {

/// An array of the program, in any memory. A call may have to leave gaps in the array alone.
struct ProgramArray {
  struct Part {
    std::size_t offset = 0;
    std::size_t bytes = 0;
  };

  std::byte* data = nullptr;
  std::size_t bytes = 0;      ///< The gaps do not count.
  std::vector<Part> parts{};  ///< The parts between the gaps, in ascending order. It is empty if there are no gaps.
};

/// Host memory with the contents of a caller's array: the array itself or, if the array is in device memory, a pinned
/// copy. Serves one call at a time.
class HostView {
 public:
  /// How it is known that the device has ended its work on an array: the program has synchronised with the device, as
  /// for a CUDA-aware MPI, or the library has waited for an event on the program's stream.
  enum class Order { by_host, by_stream };

  /// `copies` false: open() refuses arrays in device memory.
  explicit HostView(bool copies = true) noexcept : copies_(copies) {}

  /// Returns host memory with the array's present contents. Throws `argument` if not all of the array is in host memory
  /// or all in device memory that is allocated; `unsupported` if the driver is too old or refuses a copy, or for
  /// the memory of another maker's GPU. Checks nothing where the program has loaded no GpuLibraries.
  /// With `by_stream` allocates nothing, but throws `unsupported` unless reserve() has been called.
  /// `stays(allocation)`: whether the caller can use an array in device memory where it is; open() then returns `data`.
  std::byte* open(void* data, std::size_t bytes, FunctionRef<bool(const DeviceAllocation&)> stays = {},
                  Order order = Order::by_host);
  /// Throws like open() if the array cannot be reached.
  static void expect_usable(const void* data, std::size_t bytes);
  /// Whether the array needs no open(): it is in host memory, and so was the array of the last call.
  [[nodiscard]] bool stays_on_host(const std::byte* data, std::size_t bytes) const;
  /// Like open(), for an array that may have gaps. The copy of an array in device memory has no gaps.
  std::byte* open(const ProgramArray& array, Order order);
  /// Copies the host memory back to an array in device memory. Only after a call that has ended with `ok` or `numeric`.
  /// `stream`: does not wait for the copy, but lets that stream wait.
  void write_back(ProgramStream* stream = nullptr);
  /// Allocates what open() needs for an array of `bytes` at `place`. With CUDA that may mean to wait for all streams,
  /// and so for one that waits for open().
  void reserve(std::size_t bytes, const DeviceAllocation& place);
  /// Copies an array, from any memory to any memory. Throws like open().
  void copy(void* to, const void* from, std::size_t bytes);
  /// Sets all bytes of an array, in any memory, to 0xFF: NaN in every type of tensor.
  void spoil(void* data, std::size_t bytes);
  void spoil(const ProgramArray& array);
  /// Zeros that a call can work on in place of an array that open() has refused.
  std::byte* blank(std::size_t bytes);

  /// The stream of the view's copies. It exists after reserve().
  [[nodiscard]] DeviceStream& stream() const noexcept { return *stream_; }
  /// Where the array of the last call is, if in device memory.
  [[nodiscard]] const std::optional<DeviceAllocation>& allocation() const noexcept { return allocation_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return pinned_ ? pinned_->bytes().size() : 0; }
  /// What happened to the array of the last call; empty if it was in host memory.
  [[nodiscard]] std::string describe() const;

 private:
  struct Free {
    void operator()(std::byte* memory) const noexcept { std::free(memory); }
  };

  std::byte* copy_to_host(const ProgramArray& array, Order order);

  bool copies_;
  std::optional<DeviceAllocation> allocation_;
  bool copied_ = false;  // the array in device memory, to pinned_
  ProgramArray array_;   // the array that write_back() copies to; its `data` is null if there is none
  std::unique_ptr<PinnedBuffer> pinned_;
  std::unique_ptr<DeviceStream> stream_;  // for copies; after pinned_, since it ends them before it is destroyed
  std::unique_ptr<std::byte, Free> blank_;
};

}  // namespace gossamer
