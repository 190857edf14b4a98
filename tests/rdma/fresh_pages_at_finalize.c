/* Frees, allocates and sums, before and after MPI_Finalize:  mpirun -n 2 fresh_pages_at_finalize
 *
 * Each array has new pages at the address of the last array. Rank 0 prints whether UCX's cache has been blind. */
#define _DEFAULT_SOURCE /* NOLINT(bugprone-reserved-identifier): for MAP_ANONYMOUS */
#include <sys/mman.h>

#include "tests/support/c99_check.h"

enum { COUNT = 1 << 19, ROUNDS = 3 };

/* Returns how many values were wrong. */
static int sum_new_arrays(goss_comm* comm, goss_tensor* tensor, const char* when) {
  static float* values;
  static int round;
  char text[4000];
  int wrong = 0;
  for (int left = ROUNDS; left > 0; --left) {
    values = mmap(values, COUNT * sizeof *values, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ++round;
    for (int i = 0; i < COUNT; ++i) values[i] = (float)round;
    OK(goss_allreduce(tensor, values, GOSS_SUM));
    for (int i = 0; i < COUNT; ++i) wrong += values[i] != (float)(round * size);
    munmap(values, COUNT * sizeof *values);
  }
  OK(goss_comm_describe(comm, text, sizeof text));
  TRUE(strstr(text, "rc_verbs") != NULL);
  if (rank == 0 || wrong > 0) {
    printf("%s: %d wrong, %s\n", when, wrong, strstr(text, "not told of munmap") != NULL ? "blind" : "not blind");
  }
  return wrong;
}

int main(int argc, char** argv) {
  const size_t count = COUNT;
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  int wrong = 0;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &size);
  OK(goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm));
  OK(goss_tensor_create(comm, "field", GOSS_FLOAT32, 1, &count, NULL, &tensor));
  wrong += sum_new_arrays(comm, tensor, "before");
  MPI_Finalize();
  wrong += sum_new_arrays(comm, tensor, "after");
  goss_comm_destroy(comm);
  return wrong > 0;
}
