/* Gossamer for MPI programs. The library itself links no MPI, so one build serves every MPI. The function in this
 * header is compiled with the caller's MPI. Include this header after <mpi.h> or instead of it. */
#ifndef GOSSAMER_GOSSAMER_MPI_H
#define GOSSAMER_GOSSAMER_MPI_H

#include <gossamer/gossamer.h>
#include <mpi.h>

static inline int goss_mpi_allgather_(void* context, const void* mine, void* all, size_t bytes) {
  if (bytes > 0x7fffffff) return MPI_ERR_COUNT;
  return MPI_Allgather(mine, (int)bytes, MPI_BYTE, all, (int)bytes, MPI_BYTE, *(MPI_Comm*)context);
}

/* Returns the reason why no Gossamer communicator can be made over `comm`, or NULL if there is no obstacle. */
static inline const char* goss_mpi_mistake_(MPI_Comm comm) {
  /* Since MPI 4 another communicator may belong to a session, which needs neither MPI_Init nor MPI_Finalize. */
  const int needs_init = MPI_VERSION < 4 || comm == MPI_COMM_WORLD || comm == MPI_COMM_SELF;
  int yes = 0;
  if (comm == MPI_COMM_NULL) return "mpi_comm is MPI_COMM_NULL";
  MPI_Initialized(&yes);
  if (!yes && needs_init) return "MPI_Init has not been called";
  MPI_Finalized(&yes);
  if (yes && needs_init) return "MPI_Finalize has been called";
  MPI_Comm_test_inter(comm, &yes);
  if (yes) return "mpi_comm is an intercommunicator: make one group of its two by MPI_Intercomm_merge";
  return NULL; /* NOLINT(modernize-use-nullptr): also C */
}

/* Makes a communicator over the ranks of `mpi_comm`. That may be any intracommunicator, such as a subset of the ranks
 * from MPI_Comm_split. The library uses `mpi_comm` only during this call. Collective and blocking.
 *
 * Calls goss_comm_check_launcher, so rank 0 warns if the launcher defeats on_failure=continue or shrink.
 *
 * Errors: those of goss_comm_create, and ARGUMENT (`mpi_comm` is MPI_COMM_NULL or an intercommunicator, or the call
 * comes before MPI_Init or after MPI_Finalize). */
static inline goss_status goss_comm_create_mpi(MPI_Comm mpi_comm, const char* config, goss_comm** comm) {
  const char* mistake = goss_mpi_mistake_(mpi_comm);
  goss_status status;
  goss_bootstrap bootstrap;
  if (mistake) return goss_refuse(mistake);
  bootstrap.allgather = goss_mpi_allgather_;
  bootstrap.context = &mpi_comm;
  MPI_Comm_rank(mpi_comm, &bootstrap.rank);
  MPI_Comm_size(mpi_comm, &bootstrap.size);
  status = goss_comm_create(&bootstrap, config, comm);
  if (status == GOSS_OK) (void)goss_comm_check_launcher(*comm);
  return status;
}

#endif
