#pragma once

#include <sys/resource.h>

#include <cstdint>

namespace gossamer {

/// The limit of `ulimit -f`, in bytes. It also holds for files in memory, and a process that exceeds it gets SIGXFSZ.
inline std::uint64_t max_file_bytes() noexcept {
  rlimit limit{};
  return getrlimit(RLIMIT_FSIZE, &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
}

}  // namespace gossamer
