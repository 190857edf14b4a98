/* The mean of the ranks' gradients 0 and 1 is 0.5, but for what int8 rounds. */
#include <gossamer/gossamer_mpi.h>

enum { SIZE = 512 * 448 };

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

int main(int argc, char** argv) {
  static float gradient[SIZE];
  int rank, wrong = 0;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  for (int i = 0; i < SIZE; ++i) gradient[i] = (float)rank;
  EXAMPLE
  for (int i = 0; i < SIZE; ++i) wrong += gradient[i] < 0.49F || gradient[i] > 0.51F;
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return wrong > 0;
}
