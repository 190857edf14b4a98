#include "tools/preload.hpp"

#include <cstdio>
#include <filesystem>
#include <set>
#include <vector>

#include "base/did_you_mean.hpp"
#include "base/error.hpp"

namespace gossamer::tools {
namespace {

constexpr std::string_view kPrefix = "libgossamer_pmpi.";

}  // namespace

int run_preload(const std::string& mpi) {
  namespace fs = std::filesystem;
  const fs::path here = fs::read_symlink("/proc/self/exe").parent_path();
  std::set<std::string> found;
  for (const char* folder : {GOSSAMER_LIBRARIES, "../bindings"}) {  // installed, and in the build tree
    std::error_code missing;
    for (const fs::directory_entry& entry : fs::directory_iterator(here / folder, missing)) {
      const std::string name = entry.path().stem().string();  // without ".so"
      if (!name.starts_with(kPrefix) || entry.path().extension() != ".so") continue;
      const std::string of = name.substr(kPrefix.size());
      found.insert(of);
      if (of != mpi) continue;
      std::printf("%s\n", fs::canonical(entry.path()).c_str());
      return 0;
    }
  }
  const std::vector<std::string_view> names(found.begin(), found.end());
  std::string known;
  for (const std::string& each : found) known += " " + each;
  fail(Status::argument, "there is no library for '", mpi, "'", did_you_mean(mpi, names), "; this build has",
       known.empty() ? " none: it found no MPI" : known,
       ". Build Gossamer with the program's MPI: -DMPI_C_COMPILER names its mpicc, or its mpicc_abi");
}

}  // namespace gossamer::tools
