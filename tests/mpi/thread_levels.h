#ifndef GOSSAMER_TESTS_THREAD_LEVELS_H
#define GOSSAMER_TESTS_THREAD_LEVELS_H

#include <mpi.h>
#include <stdio.h>
#include <string.h>

/* Starts MPI at the level funneled, serialized or multiple, and at MPI_THREAD_SINGLE for any other name. Returns the
 * level. Ends the program if MPI provides another level, since the test would then show nothing. */
static inline int init_mpi_at(const char* name) {
  int wanted = MPI_THREAD_SINGLE, provided = -1;
  if (strcmp(name, "funneled") == 0) wanted = MPI_THREAD_FUNNELED;
  if (strcmp(name, "serialized") == 0) wanted = MPI_THREAD_SERIALIZED;
  if (strcmp(name, "multiple") == 0) wanted = MPI_THREAD_MULTIPLE;
  MPI_Init_thread(NULL, NULL, wanted, &provided); /* NOLINT(modernize-use-nullptr): also C */
  if (provided != wanted) {
    fprintf(stderr, "MPI provides the thread level %d instead of %d\n", provided, wanted);
    MPI_Abort(MPI_COMM_WORLD, 1);
  }
  return provided;
}

#endif
