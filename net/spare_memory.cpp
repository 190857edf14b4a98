#include "net/spare_memory.hpp"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>

#include "base/error.hpp"

namespace gossamer {

std::size_t spare_memory() noexcept {
  static const auto kInstalled = static_cast<rlim_t>(sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE));
  rlimit limit{RLIM_INFINITY, RLIM_INFINITY};
  getrlimit(RLIMIT_AS, &limit);
  return std::min(kInstalled, limit.rlim_cur) / 2;
}

void expect_spare_memory(std::size_t bytes, std::string_view what) {
  if (bytes <= spare_memory()) return;
  fail(Status::memory, what, " would take ", bytes, " bytes. The limit is ", spare_memory(),
       " bytes: half of this host's memory, or of ulimit -v");
}

}  // namespace gossamer
