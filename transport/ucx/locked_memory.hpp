#pragma once

#include <cstdint>
#include <optional>

namespace gossamer::ucx {

/// The memory that RDMA may register in this process.
struct LockedMemory {
  static LockedMemory read();

  std::optional<std::uint64_t> limit_bytes;  ///< `ulimit -l`; none if it is unlimited, or does not bind this process
  std::uint64_t pinned_bytes = 0;            ///< by other communicators and by MPI
};

}  // namespace gossamer::ucx
