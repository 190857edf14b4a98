#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

namespace gossamer::ucx {

/// The memory that RDMA may register in this process.
struct LockedMemory {
  static LockedMemory read();

  std::optional<std::uint64_t> limit_bytes;  ///< `ulimit -l`; none if it is unlimited, or does not bind this process
  std::uint64_t pinned_bytes = 0;            ///< by other communicators and by MPI
};

/// The locked memory without which no endpoint for RDMA is opened. The queues of a port take less than 8 MiB, and the
/// rest is for messages that wait.
constexpr std::uint64_t locked_bytes_for(std::size_t ports) noexcept {
  return (std::uint64_t{8} << 20) * (ports + 1);
}

}  // namespace gossamer::ucx
