/* One rank learns 0, the other 2. By outer steps both come close to 1. */
#include <gossamer/gossamer_mpi.h>

enum { steps = 900, size = 4096 };
static int rank;

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

static float second_moments[60 * 64 + 256];

static void take_optimiser_step(float* model) {
  for (int i = 0; i < size; ++i) model[i] += 0.1F * (2 * (float)rank - model[i]);
}

int main(int argc, char** argv) {
  static float model[size];
  int far = 0;
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  EXAMPLE;
  for (int i = 0; i < size; ++i) far += model[i] < 0.7F || model[i] > 1.3F;
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return far > 0;
}
