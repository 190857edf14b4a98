#pragma once

#include <atomic>
#include <cstdint>

#include "base/bytes.hpp"
#include "transport/ucx/library.hpp"

namespace gossamer::ucx {

/// Whether UCX accepts a handler for unmapped memory. Without such a handler UCX has no cache of registrations. The
/// question installs UCX's hooks, as a context with a cache would.
bool has_memory_events() noexcept;

/// Keeps UCX from using old registrations of an endpoint's buffers.
///
/// UCX caches registrations by address, and relies on being told when memory is unmapped. Open MPI promises to tell,
/// and stops without notice: in MPI_Finalize, or in MPI_Init if it has looked at UCX and takes another network. A new
/// array at an old address would then be sent from the old pages. So the guard gives a page back to the kernel before
/// each transfer, and looks whether UCX hears of that. If not, the guard itself tells UCX to forget the buffers.
class CacheGuard {
 public:
  /// Throws `memory`.
  CacheGuard();
  ~CacheGuard();
  CacheGuard(CacheGuard&&) = delete;

  /// To be called before UCX gets the buffer.
  void before_transfer(Bytes buffer) noexcept;
  /// To be called when transfers have ended. UCX would keep their pages pinned after the program has freed them.
  void after_transfers() const noexcept;
  /// Whether UCX has missed that memory was unmapped. Any thread may ask.
  [[nodiscard]] bool is_cache_blind() const noexcept { return is_cache_blind_; }

 private:
  static void on_unmapped(ucm_event_type_t type, ucm_event_t* event, void* guard) noexcept;

  void* page_;
  bool has_cache_ = false;
  // Order of memory: these two flags publish no data, and need no order. The first is atomic since a hook sets it
  // within madvise(), of which the compiler assumes that it calls nothing back.
  std::atomic<bool> has_heard_ = false;
  std::atomic<bool> is_cache_blind_ = false;
  // All buffers so far lie between these two addresses.
  std::uintptr_t lowest_ = UINTPTR_MAX;
  std::uintptr_t highest_ = 0;
};

}  // namespace gossamer::ucx
