#pragma once

#include <cstddef>
#include <map>
#include <mutex>
#include <optional>

#include "base/error.hpp"
#include "lib/device/gpu_libraries.hpp"

namespace gossamer {

/// An allocation in device memory.
struct DeviceAllocation {
  int device = 0;
  void* context = nullptr;  ///< a CUcontext in which the device can access the allocation
  const void* begin = nullptr;
  std::size_t bytes = 0;

  [[nodiscard]] bool shares_context(const DeviceAllocation& other) const noexcept {
    return device == other.device && context == other.context;
  }
};

/// The functions of the CUDA driver that Gossamer needs. Gossamer does not link CUDA: it looks the functions up in the
/// libcuda.so.1 that the program has loaded. Any thread may call the member functions.
class CudaDriver {
 public:
  /// Whether the program has loaded the driver: else there is no memory of CUDA in the process. Costs little.
  static bool is_loaded() noexcept { return GpuLibraries::loaded().has_cuda; }
  /// Whether the program has a CUDA context. A mere `import torch` loads the driver, but makes no context.
  static bool is_in_use() noexcept;
  /// The newest CUDA that the loaded driver serves: 12040 stands for 12.4.
  static int version();
  /// The driver that the program has loaded. Throws `unsupported` if it is older than CUDA 11.0 or lacks a function.
  static const CudaDriver& get();

  /// Whether the driver loads a kernel at its first launch, as by default since CUDA 12.2. Such a launch may wait for
  /// all streams, and keep the other threads from the device meanwhile.
  [[nodiscard]] bool loads_lazily() const noexcept;

  /// The device allocation that contains `address`. Empty for host, pinned and managed memory, which the processor can
  /// access, and for addresses that the driver does not know.
  [[nodiscard]] std::optional<DeviceAllocation> find(const void* address) const;
  /// Blocks until copies to or from the allocation have ended whose cudaMemcpy() has returned. Later ones return when
  /// they have ended.
  void finish_copies(const DeviceAllocation& allocation) const;

  /// While an object of this class lives, the CUDA context of an allocation is the current one of this thread, and
  /// calls of the driver do not disturb a program that records a CUDA graph.
  class InContext {
   public:
    explicit InContext(const DeviceAllocation& allocation);
    ~InContext();
    InContext(InContext&&) = delete;

   private:
    const CudaDriver& driver_;
    int capture_mode_ = 2;  // CU_STREAM_CAPTURE_MODE_RELAXED; then the thread's own
  };

  using Result = int;

  /// The driver's words for a failure.
  [[nodiscard]] std::string explain(Result result) const;
  /// Throws `unsupported`, with the driver's explanation, unless `result` says that `function` has succeeded.
  void expect_success(Result result, const char* function) const;
  /// Throws likewise, but only if memory has run out.
  void expect_memory(Result result, const char* function) const;

  /// A function of the driver. Its symbol is its name, followed by `version`.
  template <typename... Parameters>
  class Function {
   public:
    explicit Function(const char* name, const char* version = "")
        : name_(name), address_(reinterpret_cast<Result (*)(Parameters...)>(find_function(sentence(name, version)))) {}

    Result operator()(Parameters... arguments) const { return address_(arguments...); }
    /// Calls the function in the CUDA context of `place`. Throws like expect_success().
    void call_in(const DeviceAllocation& place, Parameters... arguments) const {
      const InContext in_context(place);
      get().expect_success(address_(arguments...), name_);
    }
    /// Like call_in(), but ignores a failure, as a destructor must.
    void try_in(const DeviceAllocation& place, Parameters... arguments) const noexcept {
      try {
        call_in(place, arguments...);
      } catch (const std::exception&) {
        // The device has failed, or the program has reset it, and with it all memory, events and streams.
      }
    }

   private:
    const char* name_;
    Result (*address_)(Parameters...);
  };

 private:
  friend class DeviceBuffer;
  friend class DeviceEvent;
  friend class DeviceStream;
  friend class PinnedBuffer;
  friend class ProgramStream;

  CudaDriver();
  /// Throws like get().
  static void* find_function(const std::string& symbol);
  /// The context that the CUDA runtime uses on a device.
  [[nodiscard]] void* primary_context(int device) const;

  Function<Result, const char**> get_error_{"cuGetErrorString"};
  Function<unsigned, int*, void**, unsigned long long> get_attributes_{"cuPointerGetAttributes"};
  Function<const void*, int, unsigned long long> set_attribute_{"cuPointerSetAttribute"};
  Function<void*> push_context_{"cuCtxPushCurrent", "_v2"};
  Function<void**> pop_context_{"cuCtxPopCurrent", "_v2"};
  Function<void**, int> retain_context_{"cuDevicePrimaryCtxRetain"};
  Function<int*> exchange_capture_mode_{"cuThreadExchangeStreamCaptureMode"};
  mutable std::mutex mutex_;
  mutable std::map<int, void*> primary_contexts_;  // by device; kept until the process ends

  // For the friends.
  Function<unsigned long long*, std::size_t> allocate_device_{"cuMemAlloc", "_v2"};
  Function<unsigned long long> free_device_{"cuMemFree", "_v2"};
  Function<void**, std::size_t, unsigned> allocate_pinned_{"cuMemHostAlloc"};
  Function<void*> free_pinned_{"cuMemFreeHost"};
  Function<void**, unsigned> create_stream_{"cuStreamCreate"};
  Function<void*> destroy_stream_{"cuStreamDestroy", "_v2"};
  Function<void*> synchronise_{"cuStreamSynchronize"};
  Function<unsigned long long, unsigned long long, std::size_t, void*> copy_async_{"cuMemcpyAsync"};
  Function<void**, unsigned> create_event_{"cuEventCreate"};
  Function<void*> destroy_event_{"cuEventDestroy", "_v2"};
  Function<void*, void*> record_{"cuEventRecord"};
  Function<void*> query_{"cuEventQuery"};
  Function<void*> await_reached_{"cuEventSynchronize"};
  Function<unsigned long long, unsigned char, std::size_t, void*> fill_{"cuMemsetD8Async"};
  Function<void*, void*, unsigned> await_event_{"cuStreamWaitEvent"};
  Function<void*, void**> get_stream_context_{"cuStreamGetCtx"};
  Function<void*, unsigned*> get_stream_flags_{"cuStreamGetFlags"};
  Function<int*> get_device_{"cuCtxGetDevice"};
  Function<void*, int*> is_capturing_{"cuStreamIsCapturing"};
  Result (*await_value_)(void*, unsigned long long, unsigned, unsigned) = nullptr;  // null before CUDA 11.7
  Result (*get_loading_mode_)(int*) = nullptr;                                      // the same
};

}  // namespace gossamer
