/* Of a matrix of which all values but one are small, the mean has that one, since the codec sends the largest. */
#include <gossamer/gossamer_mpi.h>

enum { side = 100 };

int main(int argc, char** argv) {
  static float gradient[side * side];
  const size_t dims[] = {side, side};
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  MPI_Init(&argc, &argv);
  if (goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm) != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
  EXAMPLE
  for (int i = 0; i < side * side; ++i) gradient[i] = i == 5 ? 100.0F : 1.0F + (float)i * 1e-5F;
  if (goss_allreduce(tensor, gradient, GOSS_MEAN) != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return gradient[5] != 100.0F || gradient[0] != 0.0F;
}
