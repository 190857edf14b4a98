#include "transport/ucx/cache_guard.hpp"

#include <sys/mman.h>

#include <algorithm>

#include "base/error.hpp"

namespace gossamer::ucx {
namespace {

constexpr std::size_t kProbeBytes = 4096;  // The kernel rounds up to a page.

}  // namespace

bool has_memory_events() noexcept {
  const ucm_event_callback_t ignore = [](ucm_event_type_t, ucm_event_t*, void*) {};
  if (api().ucm_set_event_handler(UCM_EVENT_VM_UNMAPPED, 0, ignore, nullptr) != UCS_OK) return false;
  api().ucm_unset_event_handler(UCM_EVENT_VM_UNMAPPED, ignore, nullptr);
  return true;
}

CacheGuard::CacheGuard() : page_(::mmap(nullptr, kProbeBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)) {
  if (page_ == MAP_FAILED) fail(Status::memory, "transport ucx cannot map a page of memory");
  const ucs_status_t status =
      api().ucm_set_event_handler(UCM_EVENT_VM_UNMAPPED | UCM_EVENT_FLAG_NO_INSTALL, 0, on_unmapped, this);
  // A UCX without memory events, such as that of load_ucx(), refuses the handlers of its caches, too. After any other
  // failure the guard hears nothing, which is safe.
  has_cache_ = status != UCS_ERR_UNSUPPORTED;
}

CacheGuard::~CacheGuard() {
  if (has_cache_) api().ucm_unset_event_handler(UCM_EVENT_VM_UNMAPPED | UCM_EVENT_FLAG_NO_INSTALL, on_unmapped, this);
  ::munmap(page_, kProbeBytes);
}

/// UCX calls this function on each thread that unmaps memory. Only before_transfer() gives page_ back.
void CacheGuard::on_unmapped(ucm_event_type_t /*type*/, ucm_event_t* event, void* guard) noexcept {
  CacheGuard& self = *static_cast<CacheGuard*>(guard);
  if (event->vm_unmapped.address == self.page_) self.has_heard_ = true;
}

void CacheGuard::before_transfer(Bytes buffer) noexcept {
  if (!has_cache_ || buffer.empty()) return;
  const auto address = reinterpret_cast<std::uintptr_t>(buffer.data());
  lowest_ = std::min(lowest_, address);
  highest_ = std::max(highest_, address + buffer.size());
  if (!is_cache_blind_) {
    has_heard_ = false;
    ::madvise(page_, kProbeBytes, MADV_DONTNEED);
    if (has_heard_) return;
    is_cache_blind_ = true;
  }
  after_transfers();
}

/// A registration that a transfer is using leaves the cache, and lasts until that transfer has ended.
void CacheGuard::after_transfers() const noexcept {
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the range spans many objects.
  if (is_cache_blind_) api().ucm_vm_munmap(reinterpret_cast<void*>(lowest_), highest_ - lowest_);
}

}  // namespace gossamer::ucx
