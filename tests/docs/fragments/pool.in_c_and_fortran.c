/* Each rank trains on samples of the other rank, too. */
#include <gossamer/gossamer_mpi.h>

typedef struct Sample {
  int rank;
} Sample;
enum { steps = 100 };
static int rank, foreign;

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

static void simulate(Sample* batch, int count) {
  for (int i = 0; i < count; ++i) batch[i].rank = rank;
}

static void train(const Sample* batch, int count) {
  for (int i = 0; i < count; ++i) foreign += batch[i].rank == 1 - rank;
}

int main(int argc, char** argv) {
  goss_comm* comm = NULL;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm));
  EXAMPLE;
  goss_comm_destroy(comm);
  MPI_Finalize();
  return foreign < 200;
}
