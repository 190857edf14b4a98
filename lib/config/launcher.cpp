#include "lib/config/launcher.hpp"

#include <cstdlib>
#include <string_view>

namespace gossamer {
namespace {

bool is_on(const char* variable) {
  const char* value = std::getenv(variable);
  return value != nullptr && std::string_view(value) != "0";
}

}  // namespace

std::string launcher_warning(bool in_mpi, const std::string& setting) {
  // The launcher of Open MPI 4 and older passes its own parameters on to the ranks.
  if (std::getenv("OMPI_MCA_orte_hnp_uri") != nullptr && !is_on("OMPI_MCA_orte_enable_recovery")) {
    return "mpirun ends all ranks when one dies: start it with --enable-recovery for " + setting + " to be of use";
  }
  if (std::getenv("SLURM_PMIXP_ABORT_AGENT_PORT") != nullptr && (in_mpi || std::getenv("MASTER_ADDR") == nullptr)) {
    return "under PMIx srun ends all ranks when one dies: start it with --mpi=pmi2 for " + setting + " to be of use";
  }
  // Without MPI_Init the ranks may run in shells that hide from the launcher how they end.
  if (std::getenv("HYDI_CONTROL_FD") != nullptr && in_mpi) {
    return "MPICH's mpirun ends all ranks when one dies, and " + setting +
           " is of no use: take Open MPI's with "
           "--enable-recovery, or goss_comm_create_env without MPI_Init";
  }
  return "";
}

}  // namespace gossamer
