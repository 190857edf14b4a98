#include "messages.h"

/* The functions that gossamer_mpi.h calls. If the linker misses a function, add that function here. */
#define MPI_Allgather PMPI(Allgather)
#define MPI_Cancel PMPI(Cancel)
#define MPI_Comm_create_keyval PMPI(Comm_create_keyval)
#define MPI_Comm_free PMPI(Comm_free)
#define MPI_Comm_rank PMPI(Comm_rank)
#define MPI_Comm_set_attr PMPI(Comm_set_attr)
#define MPI_Comm_set_errhandler PMPI(Comm_set_errhandler)
#define MPI_Comm_size PMPI(Comm_size)
#define MPI_Comm_split PMPI(Comm_split)
#define MPI_Error_string PMPI(Error_string)
#define MPI_Finalized PMPI(Finalized)
#define MPI_Initialized PMPI(Initialized)
#define MPI_Iprobe PMPI(Iprobe)
#define MPI_Irecv PMPI(Irecv)
#define MPI_Isend PMPI(Isend)
#define MPI_Query_thread PMPI(Query_thread)
#define MPI_Request_free PMPI(Request_free)
#define MPI_Testany PMPI(Testany)
#define MPI_Waitany PMPI(Waitany)

/* Sums are taken only while MPI_COMM_WORLD exists, and the program's MPI may be too old for sessions. */
#undef MPI_SESSION_NULL

#include <gossamer/gossamer_mpi.h>

static void do_nothing(void* library) {
  (void)library;
}

/* The channel must last as long as sums are taken, also in the program's callbacks within MPI_Finalize. The callback of
 * ranks.c ends both. */
static int open_lasting(void* comm, void (*end)(void*), void* library, void** channel) {
  (void)end;
  return goss_mpi_open_(comm, do_nothing, library, channel);
}

goss_messages messages_of(MPI_Comm* comm) {
  goss_messages messages = goss_mpi_messages(comm);
  messages.open = open_lasting;
  /* `progress` would cost an MPI communicator for each group of ranks. A sum lets MPI progress by itself. */
  messages.progress = NULL;
  return messages;
}
