#pragma once

namespace gossamer {

/// The libraries for GPUs that the program has loaded. Without any, all memory of the process is host memory.
struct GpuLibraries {
  bool has_cuda = false;        ///< libcuda.so.1
  const char* other = nullptr;  ///< The name of a library for other GPUs, whose memory Gossamer cannot copy; or null.

  [[nodiscard]] bool any() const noexcept { return has_cuda || other != nullptr; }
  /// Costs little, unless the program has loaded libraries since the last call. Any thread may call.
  static GpuLibraries loaded() noexcept;
};

/// Whether the processor can read the byte at an address.
bool is_readable(const void* address) noexcept;
/// Whether a GPU of AMD has the memory at an address. With a large BAR the processor can read such memory.
bool is_on_amd_gpu(const void* address) noexcept;

}  // namespace gossamer
