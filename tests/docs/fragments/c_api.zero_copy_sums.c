/* Gradients 0 and 1 have the mean 0.5. */
#include <gossamer/gossamer_mpi.h>

enum { size = 100000 };
static int rank, right;

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

static void compute_gradient(float* gradient) {
  for (int i = 0; i < size; ++i) gradient[i] = (float)rank;
}

static void apply_gradient(const float* gradient) {
  for (int i = 0; i < size; ++i) right += gradient[i] == 0.5F;
}

int main(int argc, char** argv) {
  const size_t count = size, bytes = size * sizeof(float);
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm));
  check(goss_tensor_create(comm, "gradient", GOSS_FLOAT32, 1, &count, NULL, &tensor));
  EXAMPLE;
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return right != size;
}
