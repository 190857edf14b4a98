/* A profiler for LD_PRELOAD, which counts all-reduces. The profiler calls MPI by the names with P, as the standard has
 * it. With PROFILER_PASSES_ON in the environment, the profiler calls the next MPI_Allreduce instead. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <mpi.h>
#include <stdio.h>
#include <stdlib.h>

static int rank = -1, calls, calls_from_fortran;

int MPI_Init(int* count, char*** words) {
  return PMPI_Init(count, words);
}

int MPI_Allreduce(const void* in, void* out, int count, MPI_Datatype type, MPI_Op op, MPI_Comm comm) {
  __typeof__(&MPI_Allreduce) next = PMPI_Allreduce;
  if (getenv("PROFILER_PASSES_ON") != NULL) *(void**)&next = dlsym(RTLD_NEXT, "MPI_Allreduce");
  PMPI_Comm_rank(MPI_COMM_WORLD, &rank);
  ++calls;
  return next(in, out, count, type, op, comm);
}

void mpi_allreduce_(void* in, void* out, void* count, void* type, void* op, void* comm, void* error) {
  __typeof__(&mpi_allreduce_) next;
  *(void**)&next = dlsym(RTLD_NEXT, "pmpi_allreduce_");
  PMPI_Comm_rank(MPI_COMM_WORLD, &rank);
  ++calls_from_fortran;
  next(in, out, count, type, op, comm, error);
}

__attribute__((destructor)) static void print(void) {
  if (rank == 0) fprintf(stderr, "profiler: %d calls from C, %d from Fortran\n", calls, calls_from_fortran);
}
