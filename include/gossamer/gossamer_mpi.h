/* Gossamer for MPI programs. The library itself links no MPI, so one build serves every MPI. The functions in this
 * header are compiled with the caller's MPI. Include this header after <mpi.h> or instead of it. */
#ifndef GOSSAMER_GOSSAMER_MPI_H
#define GOSSAMER_GOSSAMER_MPI_H

#include <gossamer/gossamer.h>
#include <mpi.h>
#include <stdlib.h>

/* NOLINTBEGIN(modernize-use-nullptr): also C */

static inline int goss_mpi_allgather_(void* context, const void* mine, void* all, size_t bytes) {
  if (bytes > 0x7fffffff) return MPI_ERR_COUNT;
  return MPI_Allgather(mine, (int)bytes, MPI_BYTE, all, (int)bytes, MPI_BYTE, *(MPI_Comm*)context);
}

/* The channel of a goss_messages. */
typedef struct goss_mpi_channel_ {
  MPI_Comm comm;
  int key;            /* of an attribute of MPI_COMM_SELF, which MPI_Finalize deletes first; or MPI_KEYVAL_INVALID */
  void (*end)(void*); /* NULL once the attribute is being deleted */
  void* library;
} goss_mpi_channel_;

static inline int goss_mpi_on_finalize_(MPI_Comm self, int key, void* attribute, void* extra) {
  goss_mpi_channel_* channel = (goss_mpi_channel_*)attribute;
  void (*const end)(void*) = channel->end;
  (void)self, (void)key, (void)extra;
  channel->end = NULL;
  if (end) end(channel->library);
  return MPI_SUCCESS;
}

/* Unlike MPI_Comm_dup, MPI_Comm_split copies neither the program's attributes nor its hints. */
static inline int goss_mpi_open_(void* context, void (*end)(void*), void* library, void** opened) {
  goss_mpi_channel_* channel;
  MPI_Comm own;
  int has_world = 0;
  const int code = MPI_Comm_split(*(MPI_Comm*)context, 0, 0, &own);
  if (code != MPI_SUCCESS) return code;
  channel = (goss_mpi_channel_*)malloc(sizeof *channel);
  if (!channel) return MPI_ERR_NO_MEM;
  channel->comm = own;
  channel->key = MPI_KEYVAL_INVALID;
  channel->end = end;
  channel->library = library;
  MPI_Comm_set_errhandler(own, MPI_ERRORS_RETURN);
  MPI_Initialized(&has_world); /* A program that has only sessions has no MPI_COMM_SELF. */
  if (has_world) {
    MPI_Comm_create_keyval(MPI_COMM_NULL_COPY_FN, goss_mpi_on_finalize_, &channel->key, NULL);
    MPI_Comm_set_attr(MPI_COMM_SELF, channel->key, channel);
  }
  *opened = channel;
  return MPI_SUCCESS;
}

/* NOLINTBEGIN(readability-function-size): the parameters of MPI's own functions */
static inline int goss_mpi_isend_(void* channel, int peer, int tag, const void* data, size_t bytes, void* request) {
  return MPI_Isend(data, (int)bytes, MPI_BYTE, peer, tag, ((goss_mpi_channel_*)channel)->comm, (MPI_Request*)request);
}

static inline int goss_mpi_irecv_(void* channel, int peer, int tag, void* data, size_t bytes, void* request) {
  return MPI_Irecv(data, (int)bytes, MPI_BYTE, peer, tag, ((goss_mpi_channel_*)channel)->comm, (MPI_Request*)request);
}
/* NOLINTEND(readability-function-size) */

static inline int goss_mpi_any_(void* channel, int count, void* requests, int block, int* index) {
  MPI_Status status;
  int found = MPI_UNDEFINED, is_done = 1;
  const int code = block ? MPI_Waitany(count, (MPI_Request*)requests, &found, &status)
                         : MPI_Testany(count, (MPI_Request*)requests, &found, &is_done, &status);
  (void)channel;
  if (is_done && found != MPI_UNDEFINED) *index = found;
  return code;
}

static inline int goss_mpi_cancel_(void* channel, void* request) {
  const int code = MPI_Cancel((MPI_Request*)request);
  (void)channel;
  return code != MPI_SUCCESS ? code : MPI_Request_free((MPI_Request*)request);
}

static inline void goss_mpi_close_(void* opened) {
  goss_mpi_channel_* channel = (goss_mpi_channel_*)opened;
  if (channel->key != MPI_KEYVAL_INVALID) {
    const int is_finalizing = !channel->end;
    channel->end = NULL;
    if (!is_finalizing) MPI_Comm_delete_attr(MPI_COMM_SELF, channel->key);
    MPI_Comm_free_keyval(&channel->key);
  }
  MPI_Comm_free(&channel->comm);
  free(channel);
}

/* Return the two arguments of goss_comm_create_over for the ranks of *mpi_comm, which must stay valid during that call.
 * Local. Most programs call goss_comm_create_mpi instead. */
static inline goss_bootstrap goss_mpi_bootstrap(MPI_Comm* mpi_comm) {
  goss_bootstrap bootstrap;
  bootstrap.allgather = goss_mpi_allgather_;
  bootstrap.context = mpi_comm;
  MPI_Comm_rank(*mpi_comm, &bootstrap.rank);
  MPI_Comm_size(*mpi_comm, &bootstrap.size);
  return bootstrap;
}
static inline goss_messages goss_mpi_messages(MPI_Comm* mpi_comm) {
  goss_messages messages;
  int has_world = 0, level = MPI_THREAD_SINGLE;
  MPI_Initialized(&has_world);
  if (has_world) MPI_Query_thread(&level);
  messages.struct_size = sizeof messages;
  messages.request_bytes = sizeof(MPI_Request);
  messages.threads = level == MPI_THREAD_MULTIPLE     ? GOSS_THREAD_MULTIPLE
                     : level == MPI_THREAD_SERIALIZED ? GOSS_THREAD_SERIALIZED
                                                      : GOSS_THREAD_FUNNELED;
  messages.is_simulated = 0;
  messages.context = mpi_comm;
  messages.open = goss_mpi_open_;
  messages.isend = goss_mpi_isend_;
  messages.irecv = goss_mpi_irecv_;
  messages.any = goss_mpi_any_;
  messages.cancel = goss_mpi_cancel_;
  messages.close = goss_mpi_close_;
  return messages;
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
  return NULL;
}

/* Makes a communicator over the ranks of `mpi_comm`. That may be any intracommunicator, such as a subset of the ranks
 * from MPI_Comm_split. The library uses `mpi_comm` only during this call. Collective and blocking.
 *
 * Under transport=mpi, which `auto` takes on some machines, later calls send their messages by MPI, on a communicator
 * of their own. docs/transports.md#mpi says what that means for threads and for MPI_Finalize.
 *
 * Calls goss_comm_check_launcher, so rank 0 warns if the launcher defeats on_failure=continue or shrink.
 *
 * Errors: those of goss_comm_create_over, and ARGUMENT (`mpi_comm` is MPI_COMM_NULL or an intercommunicator, or the
 * call comes before MPI_Init or after MPI_Finalize). */
static inline goss_status goss_comm_create_mpi(MPI_Comm mpi_comm, const char* config, goss_comm** comm) {
  const char* mistake = goss_mpi_mistake_(mpi_comm);
  goss_status status;
  goss_bootstrap bootstrap;
  goss_messages messages;
  if (mistake) return goss_refuse(mistake);
  bootstrap = goss_mpi_bootstrap(&mpi_comm);
  messages = goss_mpi_messages(&mpi_comm);
  status = goss_comm_create_over(&bootstrap, &messages, config, comm);
  if (status == GOSS_OK) (void)goss_comm_check_launcher(*comm);
  return status;
}

/* NOLINTEND(modernize-use-nullptr) */

#endif
