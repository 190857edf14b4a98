#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

namespace gossamer {

/// A thread is *parked* if it waits for another thread of its process, without a deadline. The idle workers of OpenMP
/// and OpenBLAS are parked.
///
/// Returns a snapshot if all threads of the program are parked, except the thread `busy`. No such thread has run
/// between two equal snapshots. Returns nothing if the system does not tell.
[[nodiscard]] std::optional<std::string> snapshot_of_parked_threads(pid_t busy);

}  // namespace gossamer
