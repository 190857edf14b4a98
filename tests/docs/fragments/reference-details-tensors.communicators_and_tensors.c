/* In layer i the ranks' gradients are i and i + 1. */
#include <gossamer/gossamer_mpi.h>

enum { LAYERS = 3, ROWS = 40, COLUMNS = 50 };

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

int main(int argc, char** argv) {
  static float gradient[ROWS * COLUMNS];
  const char* names[LAYERS] = {"a", "b", "c"};
  const size_t dims[LAYERS][2] = {{ROWS, COLUMNS}, {ROWS, COLUMNS}, {COLUMNS, ROWS}};
  int rank, wrong = 0;
  goss_comm* comm = NULL;
  goss_tensor* tensors[LAYERS];
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm));
  EXAMPLE
  for (int layer = 0; layer < LAYERS; ++layer) {
    for (int i = 0; i < ROWS * COLUMNS; ++i) gradient[i] = (float)(layer + rank);
    check(goss_allreduce(tensors[layer], gradient, GOSS_MEAN));
    for (int i = 0; i < ROWS * COLUMNS; ++i) wrong += gradient[i] != (float)layer + 0.5F;
    goss_tensor_destroy(tensors[layer]);
  }
  goss_comm_destroy(comm);
  MPI_Finalize();
  return wrong > 0;
}
