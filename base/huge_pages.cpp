#include "base/huge_pages.hpp"

#include <sys/mman.h>

#include <memory>

namespace gossamer {

void ask_for_huge_pages(void* memory, std::size_t bytes) noexcept {
  constexpr std::size_t kHugePageBytes = std::size_t{2} << 20;
  if (bytes >= 2 * kHugePageBytes && std::align(kHugePageBytes, kHugePageBytes, memory, bytes) != nullptr)
    ::madvise(memory, bytes / kHugePageBytes * kHugePageBytes, MADV_HUGEPAGE);
}

}  // namespace gossamer
