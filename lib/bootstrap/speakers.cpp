#include "lib/bootstrap/speakers.hpp"

#include <unistd.h>

#include "lib/bootstrap/job.hpp"

namespace gossamer {

/// mpirun and srun join the output of all ranks, and torchrun that of a host.
bool has_own_reader(int ranks) {
  constexpr int kFewRanks = 4;
  for (const char* const name : {"OMPI_COMM_WORLD_RANK", "PMI_RANK", "PMIX_RANK", "SLURM_PROCID"}) {
    if (!variable_value(name).empty()) return false;
  }
  const std::string_view on_host = variable_value("LOCAL_RANK");
  return (on_host.empty() || on_host == "0") && (ranks <= kFewRanks || isatty(STDERR_FILENO) != 0);
}

Log speakers_log(const Log& log, bool is_speaker, int ranks) {
  return is_speaker || has_own_reader(ranks) ? log : Log(0, LogLevel::error);
}

}  // namespace gossamer
