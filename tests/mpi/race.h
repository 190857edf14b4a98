/* What the programs need that time two rivals in turn. */
#pragma once

#include <gossamer/gossamer_mpi.h>
#include <stdio.h>
#include <stdlib.h>

enum { kTurns = 15 };

static inline void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s\n", goss_last_error());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

static inline int compare(const void* a, const void* b) {
  return (*(const double*)a > *(const double*)b) - (*(const double*)a < *(const double*)b);
}

static inline double median_of_slowest(double seconds[kTurns]) {
  MPI_Allreduce(MPI_IN_PLACE, seconds, kTurns, MPI_DOUBLE, MPI_MAX, MPI_COMM_WORLD);
  qsort(seconds, kTurns, sizeof *seconds, compare);
  return seconds[kTurns / 2];
}

static inline double start_together(void) {
  MPI_Barrier(MPI_COMM_WORLD);
  return MPI_Wtime();
}
