#pragma once

#include <algorithm>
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

/// The locked memory without which no endpoint for RDMA is opened. `transports`: UCX opens so many on the rank's port.
/// The queues of each take less than 4 MiB, and as much again is for messages that wait. `probes`: a rank that tries
/// all ports opens so many transports before, with shorter queues.
constexpr std::uint64_t locked_bytes_for(std::size_t transports, std::size_t probes) noexcept {
  return std::max<std::uint64_t>({16, 8 * transports, 2 * probes}) << 20;
}

}  // namespace gossamer::ucx
