/* Rank 1 has a NaN in its gradient, of which both ranks hear. */
#include <gossamer/gossamer_mpi.h>
#include <math.h>
#include <stdio.h>

int main(int argc, char** argv) {
  float gradient[4] = {1, 2, 3, 4};
  const size_t count = 4;
  int rank;
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  if (rank == 1) gradient[2] = NAN;
  if (goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm) != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
  if (goss_tensor_create(comm, "gradient", GOSS_FLOAT32, 1, &count, NULL, &tensor) != GOSS_OK) return 1;
  EXAMPLE
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return status != GOSS_ERR_NUMERIC;
}
