/* Messages and sums from buffers that are mapped and unmapped in turn:  mpirun -n 2 fresh_pages [CONFIGURATION]
 *
 * A cache of registrations that misses a munmap() sends the old pages. With a configuration Gossamer makes the sums,
 * and otherwise MPI_Allreduce does, which a preload may take. */
#define _DEFAULT_SOURCE /* NOLINT(bugprone-reserved-identifier): for MAP_ANONYMOUS */
#include <sys/mman.h>

#include "tests/support/c99_check.h"

enum { COUNT = 1 << 17, ROUNDS = 4 };

static float* map_with(float value) {
  float* const values = mmap(NULL, COUNT * sizeof *values, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  for (int i = 0; i < COUNT; ++i) values[i] = value;
  return values;
}

static void unmap_with(float* values, float wanted) {
  for (int i = 0; i < COUNT; ++i) TRUE(values[i] == wanted);
  munmap(values, COUNT * sizeof *values);
}

int main(int argc, char** argv) {
  goss_comm* comm = NULL;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &size);
  if (argc > 1) OK(goss_comm_create_mpi(MPI_COMM_WORLD, argv[1], &comm));
  for (int round = 1; round <= ROUNDS; ++round) {
    float* values = map_with((float)round);
    if (comm != NULL) OK(goss_comm_allreduce(comm, values, values, COUNT, GOSS_FLOAT32, GOSS_SUM, NULL));
    if (comm == NULL) MPI_Allreduce(MPI_IN_PLACE, values, COUNT, MPI_FLOAT, MPI_SUM, MPI_COMM_WORLD);
    unmap_with(values, (float)(round * size));

    values = map_with(rank == 0 ? (float)-round : 0);
    if (rank == 0) MPI_Send(values, COUNT, MPI_FLOAT, 1, 0, MPI_COMM_WORLD);
    if (rank == 1) MPI_Recv(values, COUNT, MPI_FLOAT, 0, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
    unmap_with(values, (float)-round);
  }
  goss_comm_destroy(comm);
  return MPI_Finalize();
}
