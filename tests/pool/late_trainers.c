/* Is linked around two functions of the first tutorial's program. The trainers begin only when the solver has made all
 * 250 steps, with two checkpoints among them. So a solver that waits for them hangs. */
#include "examples/surrogate/network.h"

void real_gradient(Network* network, const Sample batch[CELLS]) __asm__("__real_network_gradient");
void late_gradient(Network* network, const Sample batch[CELLS]) __asm__("__wrap_network_gradient");
void real_advance(Rod* rod, int step, MPI_Comm ring) __asm__("__real_rod_advance");
void noted_advance(Rod* rod, int step, MPI_Comm ring) __asm__("__wrap_rod_advance");

void late_gradient(Network* network, const Sample batch[CELLS]) {
  static int has_begun;
  int rank;
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  if (!has_begun) MPI_Recv(NULL, 0, MPI_BYTE, rank + 1, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
  has_begun = 1;
  real_gradient(network, batch);
}

void noted_advance(Rod* rod, int step, MPI_Comm ring) {
  int rank;
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  real_advance(rod, step, ring);
  if (rank % 2 == 1 && step == 250) MPI_Send(NULL, 0, MPI_BYTE, rank - 1, 0, MPI_COMM_WORLD);
}
