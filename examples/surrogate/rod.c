#include "rod.h"

#include <string.h>

#include "random.h"

enum { LENGTH = CELLS + 2 * REACH, SPOT = 8 };

static void exchange_edges(float* cells, MPI_Comm ring) {
  int rank, ranks;
  MPI_Comm_rank(ring, &rank);
  MPI_Comm_size(ring, &ranks);
  const int left = (rank + ranks - 1) % ranks, right = (rank + 1) % ranks;
  MPI_Sendrecv(cells + REACH, REACH, MPI_FLOAT, left, 0, cells + REACH + CELLS, REACH, MPI_FLOAT, right, 0, ring,
               MPI_STATUS_IGNORE);
  MPI_Sendrecv(cells + CELLS, REACH, MPI_FLOAT, right, 1, cells, REACH, MPI_FLOAT, left, 1, ring, MPI_STATUS_IGNORE);
}

static void spread_heat(float* cells) {
  float old[LENGTH];
  memcpy(old, cells, sizeof old);
  for (int i = 1; i < LENGTH - 1; ++i) cells[i] += 0.2F * (old[i - 1] - 2 * old[i] + old[i + 1]);
}

void rod_advance(Rod* rod, int step, MPI_Comm ring) {
  int rank, ranks;
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &ranks);

  const uint32_t draw = 2 * ((uint32_t)step * (uint32_t)ranks + (uint32_t)rank);
  const int spot = REACH + (int)(uniform(draw) * (CELLS - SPOT));
  for (int i = 0; i < SPOT; ++i) rod->after[spot + i] = 2 * uniform(draw + 1) - 1;

  exchange_edges(rod->after, ring);
  memcpy(rod->before, rod->after, sizeof rod->before);
  for (int time = 0; time < REACH; ++time) spread_heat(rod->after);
}
