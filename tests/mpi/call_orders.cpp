// Random orders and delays of calls under transport=mpi: each program ends with right sums, or with a deadlock where it
// must.
//
//   call_orders LEVEL    at the thread level single or multiple
#include <gossamer/gossamer_mpi.h>

#include <cstdio>
#include <string_view>

#include "tests/mpi/thread_levels.h"
#include "tests/support/call_programs.hpp"

namespace {

void give_up(unsigned seed, const std::string& why) {
  std::fprintf(stderr, "seed %u: %s\n", seed, why.c_str());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

/// A rank has the progress thread if its own MPI allows one, whatever the other ranks have.
bool has_thread_if_allowed(goss_comm* comm) {
  int level = 0;
  MPI_Query_thread(&level);
  std::array<char, 16> progress{};
  return goss_comm_config_value(comm, "progress", progress.data(), progress.size()) == GOSS_OK &&
         std::string_view(progress.data()) == (level == MPI_THREAD_MULTIPLE ? "thread" : "polling");
}

}  // namespace

int main(int /*argc*/, char** argv) {
  init_mpi_at(argv[1]);
  int ranks = 0;
  MPI_Comm_size(MPI_COMM_WORLD, &ranks);
  for (const auto& [seed, program] : gossamer::test::draw_programs(1, ranks, 5, 2)) {
    const std::string config = (seed % 2 == 0 ? "transport=mpi node=off" : "transport=mpi") + program.config();
    goss_comm* comm = nullptr;
    if (goss_comm_create_mpi(MPI_COMM_WORLD, config.c_str(), &comm) != GOSS_OK) give_up(seed, goss_last_error());
    if (!has_thread_if_allowed(comm)) give_up(seed, "the progress thread does not follow the thread level");
    if (const std::string wrong = program.run(comm); !wrong.empty()) give_up(seed, wrong);
    goss_comm_destroy(comm);
  }
  return MPI_Finalize();
}
