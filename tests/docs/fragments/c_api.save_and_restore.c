/* The residual of a call is there again after it was saved, forgotten and loaded. */
#include <gossamer/gossamer_mpi.h>
#include <stdlib.h>
#include <string.h>

enum { SIZE = 10000 };

static void check(goss_status status) {
  if (status != GOSS_OK) MPI_Abort(MPI_COMM_WORLD, 1);
}

int main(int argc, char** argv) {
  static float gradient[SIZE], saved[SIZE], loaded[SIZE], zeros[SIZE];
  goss_array layer = {gradient, GOSS_FLOAT32, 1, SIZE, GOSS_ARRAY_BY_CODEC};
  int rank, ranks;
  goss_comm* comm = NULL;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &ranks);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "codec=topk:ratio=0.01", &comm));
  for (int i = 0; i < SIZE; ++i) gradient[i] = (float)(i % 100);
  check(goss_allreduce_arrays(comm, 0, 1, &layer, GOSS_MEAN, NULL, NULL));
  EXAMPLE
  check(goss_tensor_residual(tensor, saved));
  check(goss_tensor_reset(tensor));
  const int saved_ranks = ranks;
  void* state_of[] = {state, state};
  size_t bytes_of[] = {bytes, bytes};
  EXAMPLE
  check(goss_tensor_residual(tensor, loaded));
  free(state);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return memcmp(saved, loaded, sizeof saved) != 0 || memcmp(saved, zeros, sizeof saved) == 0;
}
