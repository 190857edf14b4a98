/* The statistics have one call, and fewer bytes sent than the gradient has. */
#include <gossamer/gossamer_mpi.h>
#include <stdio.h>

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

int main(int argc, char** argv) {
  static float gradient[100000];
  const size_t count = 100000;
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  MPI_Init(&argc, &argv);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "codec=int8", &comm));
  check(goss_tensor_create(comm, "weight", GOSS_FLOAT32, 1, &count, NULL, &tensor));
  check(goss_allreduce(tensor, gradient, GOSS_MEAN));
  EXAMPLE
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return stats.calls != 1 || stats.bytes_sent >= stats.dense_bytes;
}
