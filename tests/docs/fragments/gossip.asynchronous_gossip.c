/* The ranks start from 0 and 2, push and pull until both have heard of each other, and then lie in between. */
#include <gossamer/gossamer_mpi.h>

static int steps;

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

static void take_optimiser_step(const float* model) {
  steps += model != NULL;
}

int main(int argc, char** argv) {
  const size_t count = 1;
  float model[1];
  int rank, heard = 0, all_heard = 0;
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm));
  check(goss_tensor_create(comm, "model", GOSS_FLOAT32, 1, &count, NULL, &tensor));
  model[0] = 2 * (float)rank;
  while (!all_heard) {
    int messages = 0;
    EXAMPLE;
    heard |= messages > 0;
    MPI_Allreduce(&heard, &all_heard, 1, MPI_INT, MPI_LAND, MPI_COMM_WORLD);
  }
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return steps == 0 || model[0] <= 0 || model[0] >= 2;
}
