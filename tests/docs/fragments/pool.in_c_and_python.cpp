// Each rank trains on samples of the other rank, too.
#include <gossamer/gossamer_mpi.h>
#include <gossamer/gossamer.hpp>

#include <array>
#include <vector>

struct Sample {
  int rank;
};

int main(int argc, char** argv) {
  MPI_Init(&argc, &argv);
  const goss::Comm comm(MPI_COMM_WORLD);
  const int steps = 100;
  int foreign = 0;
  const auto simulate = [&](std::size_t count) { return std::vector<Sample>(count, {comm.rank()}); };
  const auto train = [&](const std::vector<Sample>& /*fresh*/, const std::vector<Sample>& drawn) {
    for (const Sample& each : drawn) foreign += each.rank == 1 - comm.rank() ? 1 : 0;
  };
  EXAMPLE;
  MPI_Finalize();
  return foreign < 200 ? 1 : 0;
}
