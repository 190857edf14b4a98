/* Times a pool's deal beside MPI_Alltoallv of as many rows, and prints a line for each case: the bytes of a row, the
 * rows of a rank, and the seconds of MPI and of Gossamer. The rivals take turns, and each figure is the median of the
 * slowest rank's times. MPI gets its rows sorted, and in equal shares. scripts/figures/measure.sh starts the program.
 */
#include "race.h"

enum { kMostRanks = 64, kMostBytes = 1 << 24 };

static char given[kMostBytes], got[kMostBytes];

static void race(goss_comm* comm, int row_bytes, int rows) {
  const int ranks = goss_comm_size(comm);
  int counts[kMostRanks], starts[kMostRanks];
  for (int rank = 0; rank < ranks; ++rank) {
    counts[rank] = rows / ranks * row_bytes;
    starts[rank] = rank * counts[rank];
  }
  goss_pool* pool = NULL;
  check(goss_pool_create(comm, (size_t)row_bytes, (size_t)(kMostBytes / row_bytes), GOSS_KEEP_UNIFORM, &pool));
  double by_mpi[kTurns], by_pool[kTurns];
  for (int turn = 0; turn < kTurns; ++turn) {
    double start = start_together();
    MPI_Alltoallv(given, counts, starts, MPI_BYTE, got, counts, starts, MPI_BYTE, MPI_COMM_WORLD);
    by_mpi[turn] = MPI_Wtime() - start;
    check(goss_pool_add(pool, given, (size_t)rows));
    start = start_together();
    check(goss_pool_deal(pool));
    by_pool[turn] = MPI_Wtime() - start;
  }
  goss_pool_destroy(pool);
  const double mpi = median_of_slowest(by_mpi), own = median_of_slowest(by_pool);
  if (goss_comm_rank(comm) == 0) printf("%d %d %g %g\n", row_bytes, rows, mpi, own);
}

int main(int argc, char** argv) {
  MPI_Init(&argc, &argv);
  goss_comm* comm = NULL;
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm));
  if (goss_comm_size(comm) > kMostRanks) MPI_Abort(MPI_COMM_WORLD, 2);
  const int cases[][2] = {{28, 48}, {28, 4800}, {28, 480000}, {4096, 256}, {4096, 4096}};
  for (size_t i = 0; i < sizeof cases / sizeof *cases; ++i) race(comm, cases[i][0], cases[i][1]);
  goss_comm_destroy(comm);
  return MPI_Finalize();
}
