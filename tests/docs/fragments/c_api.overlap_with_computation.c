/* In layer i the ranks' gradients are i and i + 1. */
#include <gossamer/gossamer_mpi.h>

enum { LAYERS = 4, SIZE = 10000 };
static int rank;

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

static void backpropagate(int layer, float* gradient) {
  for (int i = 0; i < SIZE; ++i) gradient[i] = (float)(layer + rank);
}

int main(int argc, char** argv) {
  static float gradient[LAYERS][SIZE];
  const char* names[LAYERS] = {"a", "b", "c", "d"};
  const size_t count = SIZE;
  int wrong = 0;
  goss_comm* comm = NULL;
  goss_tensor* tensor[LAYERS];
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm));
  for (int layer = 0; layer < LAYERS; ++layer) {
    check(goss_tensor_create(comm, names[layer], GOSS_FLOAT32, 1, &count, NULL, &tensor[layer]));
  }
  EXAMPLE
  for (int layer = 0; layer < LAYERS; ++layer) {
    for (int i = 0; i < SIZE; ++i) wrong += gradient[layer][i] != (float)layer + 0.5F;
    goss_tensor_destroy(tensor[layer]);
  }
  goss_comm_destroy(comm);
  MPI_Finalize();
  return wrong > 0;
}
