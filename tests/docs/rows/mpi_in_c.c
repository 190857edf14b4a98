/* The sums by MPI and by Gossamer must be the same, although the communicator has a codec. */
#include <gossamer/gossamer_mpi.h>

int main(int argc, char** argv) {
  enum { n = 5000 };
  static float by_mpi[n], by_gossamer[n];
  float* x;
  int rank, i, wrong = 0;
  goss_comm* comm = NULL;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  if (goss_comm_create_mpi(MPI_COMM_WORLD, "codec=int8", &comm)) return 1;
  for (i = 0; i < n; ++i) by_mpi[i] = by_gossamer[i] = (float)(rank + i);
  x = by_mpi;
  YOU_HAVE;
  x = by_gossamer;
  YOU_WRITE;
  for (i = 0; i < n; ++i) wrong += by_gossamer[i] != by_mpi[i] || by_mpi[i] != (float)(1 + 2 * i);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return wrong > 0;
}
