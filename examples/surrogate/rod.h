/* The simulation: heat spreads in a closed ring of metal, of which each MPI rank has a piece. */
#ifndef SURROGATE_ROD_H
#define SURROGATE_ROD_H

#include <mpi.h>

enum {
  CELLS = 64, /* of each rank */
  REACH = 10  /* time steps in one step of the simulation, and so the number of cells that heat can cross in a step */
};

/* A rank's piece. The cells from REACH to REACH + CELLS - 1 are its own, the others are copies of its neighbours'. */
typedef struct Rod {
  float before[CELLS + 2 * REACH]; /* temperatures when the last step began */
  float after[CELLS + 2 * REACH];  /* and when it ended */
} Rod;

/* Heats or cools a spot, and lets the heat spread for REACH time steps. Collective over the ranks of `ring`. */
void rod_advance(Rod* rod, int step, MPI_Comm ring);

#endif
