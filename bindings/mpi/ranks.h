/* The ranks of the program's MPI communicators, and what they decide together: whether a sum is taken must follow from
 * what all of them know, or some would wait here and the others in MPI. */
#ifndef GOSSAMER_PMPI_RANKS_H
#define GOSSAMER_PMPI_RANKS_H

#include <gossamer/gossamer.h>

#include "symbols.h"

/* Communicators over the same ranks share one of these, but not where threads could sum on several at a time. */
typedef struct Ranks {
  goss_comm* comm;       /* NULL until sums have earned it */
  const char* objection; /* why no sum is ever taken; or NULL */
  size_t min_bytes;      /* from which sums are taken */
  size_t bytes;          /* in all sums so far that might have been taken */
  size_t price;          /* in such sums, before the ranks consider a communicator */
  unsigned long key;     /* hash of the ranks; 0: of a single MPI communicator */
  unsigned long number;  /* all ranks have the same here, and another in each of these */
  int has_gpu_device;    /* on any host: so a rank may begin to use a GPU at any time */
  int gpu_library;       /* that a rank has loaded (gpus.h): all further sums are left to MPI */
  int obstacle;          /* that has kept the ranks from connecting, when they last tried (ranks.c) */
  struct Ranks* next;
} Ranks;

/* NULL where MPI_COMM_WORLD does not exist: before MPI_Init, from MPI_Finalize on, and in programs that have MPI
 * sessions only. Collective in the first call for a communicator. */
Ranks* ranks_of(MPI_Comm comm);

/* Returns NULL if ranks->comm can make the next sum, of this size, and else the reason for the report. Makes
 * ranks->comm if the sums have earned it. Collective. */
const char* prepare_sum(Ranks* ranks, MPI_Comm comm, size_t bytes);

/* Whether this rank reports the sums on `comm`: rank 0 of MPI_COMM_WORLD does if it takes part, and else the first rank
 * of `comm`. If so, *size gets the number of ranks, or 0 for all of MPI_COMM_WORLD. Local. */
int is_reporter(MPI_Comm comm, int* size);

/* Whether a number is the same on all ranks. Collective. */
int is_common(MPI_Comm comm, unsigned long number);

#endif
