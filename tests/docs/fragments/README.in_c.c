#include <gossamer/gossamer_mpi.h>
#include <math.h>

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

int main(int argc, char** argv) {
  static float gradient[64 * 64];
  int rank = 0;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  gradient[0] = (float)rank;
  EXAMPLE
  goss_comm_destroy(comm);
  MPI_Finalize();
  return fabs(gradient[0] - 0.5) > 0.01;
}
