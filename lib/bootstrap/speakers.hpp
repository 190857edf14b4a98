#pragma once

#include "base/log.hpp"

/// Which ranks write a line that all ranks could write, so that a large job writes no more lines than a small one.
namespace gossamer {

/// Whether this process has been started by hand, and writes to a terminal or is one of at most four ranks. Its lines
/// are then read without those of the other ranks.
[[nodiscard]] bool has_own_reader(int ranks);

/// Returns `log` if this rank `is_speaker` of the job or has_own_reader(), and otherwise a log without warnings.
[[nodiscard]] Log speakers_log(const Log& log, bool is_speaker, int ranks);

/// The same for waits. The last rank is a speaker beside the first, since the first may be the rank that is missing.
[[nodiscard]] inline Log log_of_waits(const Log& log, int rank, int ranks) {
  return speakers_log(log, rank == 0 || rank == ranks - 1, ranks);
}

}  // namespace gossamer
