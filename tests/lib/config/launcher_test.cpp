// The warning for launchers that end all ranks when one dies.
#include "lib/config/launcher.hpp"

#include <doctest/doctest.h>

#include <cstdlib>
#include <map>
#include <string>

namespace gossamer::launcher_test {
namespace {

/// launcher_warning() when only these variables are set, of those that it reads.
std::string warning(const std::map<std::string, std::string>& variables, bool in_mpi) {
  for (const char* name : {"OMPI_MCA_orte_hnp_uri", "OMPI_MCA_orte_enable_recovery", "HYDI_CONTROL_FD"}) {
    ::unsetenv(name);
    if (const auto set = variables.find(name); set != variables.end()) ::setenv(name, set->second.c_str(), 1);
  }
  return launcher_warning(in_mpi, "on_failure=continue");
}

const std::map<std::string, std::string> kOpenMpi = {{"OMPI_MCA_orte_hnp_uri", "1.0;tcp://10.0.0.1:40000"}};

std::map<std::string, std::string> with_recovery(const std::string& value) {
  std::map<std::string, std::string> variables = kOpenMpi;
  variables["OMPI_MCA_orte_enable_recovery"] = value;
  return variables;
}

}  // namespace

TEST_CASE("Open MPI's mpirun gives a warning unless started with --enable-recovery, whether or not MPI is used") {
  for (const bool in_mpi : {false, true}) {
    CHECK(warning(kOpenMpi, in_mpi).find("--enable-recovery") != std::string::npos);
    CHECK(warning(with_recovery("0"), in_mpi).find("--enable-recovery") != std::string::npos);
    CHECK(warning(with_recovery("1"), in_mpi).empty());
  }
}

TEST_CASE("MPICH's mpirun gives a warning only after MPI_Init") {
  CHECK(warning({{"HYDI_CONTROL_FD", "8"}}, true).find("MPICH") != std::string::npos);
  CHECK(warning({{"HYDI_CONTROL_FD", "8"}}, false).empty());
}

TEST_CASE("other launchers give no warning") {
  CHECK(warning({}, true).empty());
  CHECK(warning({}, false).empty());
}

}  // namespace gossamer::launcher_test
