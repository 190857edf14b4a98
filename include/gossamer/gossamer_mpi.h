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
  MPI_Comm self; /* MPI_COMM_SELF tells apart the ranks that share a process under SimGrid. */
#ifdef MPI_SESSION_NULL
  MPI_Session session; /* from which `comm` derives; MPI_SESSION_NULL after MPI_Init */
#endif
  void (*end)(void*);
  void* library;
  struct goss_mpi_channel_* older;
} goss_mpi_channel_;

/* The open channels, which must end before MPI does. One attribute of MPI_COMM_SELF serves them all, and is never
 * deleted: the program may destroy a communicator in a callback of its own, while MPI walks through the attributes. */
typedef struct goss_mpi_channels_ {
  goss_mpi_channel_* newest;
  int has_attribute;
  MPI_Comm self; /* which has got the last attribute */
  int owner;     /* the id of the process that has set the exit handler, or 0 */
  /* Order of memory: this lock is taken with acquire and given up with release, which orders the other fields. */
  char is_locked;
} goss_mpi_channels_;

static inline goss_mpi_channels_* goss_mpi_lock_(void) {
  static goss_mpi_channels_ channels;
  while (__atomic_test_and_set(&channels.is_locked, __ATOMIC_ACQUIRE)) continue;
  return &channels;
}

static inline void goss_mpi_unlock_(goss_mpi_channels_* channels) {
  __atomic_clear(&channels->is_locked, __ATOMIC_RELEASE);
}

static inline goss_mpi_channel_** goss_mpi_first_own_(goss_mpi_channel_** place) {
  while (*place && (*place)->self != MPI_COMM_SELF) place = &(*place)->older;
  return place;
}

static inline void goss_mpi_end_all_(void) {
  for (;;) {
    goss_mpi_channels_* const channels = goss_mpi_lock_();
    goss_mpi_channel_** const place = goss_mpi_first_own_(&channels->newest);
    goss_mpi_channel_* const newest = *place;
    void (*const end)(void*) = newest ? newest->end : NULL;
    void* const library = newest ? newest->library : NULL;
    if (newest) *place = newest->older;
    goss_mpi_unlock_(channels);
    if (!end) return;
    end(library);
  }
}

/* Returns the channels with their lock held. */
static inline goss_mpi_channels_* goss_mpi_lock_with_(goss_mpi_channel_* newest) {
  goss_mpi_channels_* const channels = goss_mpi_lock_();
  newest->older = channels->newest;
  channels->newest = newest;
  return channels;
}

static inline int goss_mpi_on_finalize_(MPI_Comm self, int key, void* attribute, void* extra) {
  goss_mpi_channels_* const channels = goss_mpi_lock_();
  (void)self, (void)key, (void)attribute, (void)extra;
  channels->has_attribute = 0; /* Intel MPI calls this function at the end of a session, and another may follow. */
  goss_mpi_unlock_(channels);
  goss_mpi_end_all_();
  return MPI_SUCCESS;
}

static inline void goss_mpi_end_at_finalize_(goss_mpi_channel_* channel) {
  goss_mpi_channels_* const channels = goss_mpi_lock_with_(channel);
  const int had_attribute = channels->has_attribute && channels->self == channel->self;
  int key;
  channels->has_attribute = 1;
  channels->self = channel->self;
  goss_mpi_unlock_(channels);
  if (had_attribute) return;
  MPI_Comm_create_keyval(MPI_COMM_NULL_COPY_FN, goss_mpi_on_finalize_, &key, NULL);
  MPI_Comm_set_attr(MPI_COMM_SELF, key, NULL);
}

/* Whether the program is between MPI_Init and MPI_Finalize. If not, it can only use sessions. */
static inline int goss_mpi_has_world_(void) {
  int is_initialized = 0, is_finalized = 0;
  MPI_Initialized(&is_initialized);
  MPI_Finalized(&is_finalized);
  return is_initialized && !is_finalized;
}

#ifdef MPI_SESSION_NULL
/* Two functions of the C library, whose headers would bring many other names into the program. */
extern int goss_mpi_at_exit_(void (*function)(int, void*), void* argument) __asm__("on_exit");
extern int goss_mpi_process_(void) __asm__("getpid");

/* A process that fails must not wait for the other ranks, and a forked child has no MPI. */
static inline void goss_mpi_on_exit_(int status, void* owner) {
  if (status == 0 && *(const int*)owner == goss_mpi_process_()) goss_mpi_end_all_();
}

static inline void goss_mpi_end_at_exit_(goss_mpi_channel_* channel) {
  goss_mpi_channels_* const channels = goss_mpi_lock_with_(channel);
  if (channels->owner == 0 && goss_mpi_at_exit_(goss_mpi_on_exit_, &channels->owner) == 0) {
    channels->owner = goss_mpi_process_();
  }
  goss_mpi_unlock_(channels);
}

/* Nothing tells a library of MPI_Session_finalize. So the channel has a session of its own, which outlives the
 * program's session. */
static inline int goss_mpi_open_session_(MPI_Comm ranks, goss_mpi_channel_* channel) {
  MPI_Group all = MPI_GROUP_NULL, group = MPI_GROUP_NULL;
  int size = 0, own = 0, code;
  int* members;
  MPI_Comm_size(ranks, &size);
  members = (int*)malloc((size_t)size * sizeof *members);
  code = members ? MPI_Session_init(MPI_INFO_NULL, MPI_ERRORS_RETURN, &channel->session) : MPI_ERR_NO_MEM;
  if (code != MPI_SUCCESS) return free(members), code;
  code = MPI_Group_from_session_pset(channel->session, "mpi://WORLD", &all);
  if (code == MPI_SUCCESS) code = MPI_Group_rank(all, &own);
  if (code == MPI_SUCCESS) code = MPI_Allgather(&own, 1, MPI_INT, members, 1, MPI_INT, ranks);
  if (code == MPI_SUCCESS) code = MPI_Group_incl(all, size, members, &group);
  if (code == MPI_SUCCESS) {
    code = MPI_Comm_create_from_group(group, "gossamer", MPI_INFO_NULL, MPI_ERRORS_RETURN, &channel->comm);
  }
  if (group != MPI_GROUP_NULL) MPI_Group_free(&group);
  if (all != MPI_GROUP_NULL) MPI_Group_free(&all);
  if (code == MPI_SUCCESS) goss_mpi_end_at_exit_(channel);
  if (code != MPI_SUCCESS) MPI_Session_finalize(&channel->session);
  free(members);
  return code;
}
#endif

/* Unlike MPI_Comm_dup, MPI_Comm_split copies neither the program's attributes nor its hints. */
static inline int goss_mpi_connect_(MPI_Comm ranks, goss_mpi_channel_* channel) {
  int code;
#ifdef MPI_SESSION_NULL
  channel->session = MPI_SESSION_NULL;
  if (!goss_mpi_has_world_()) return goss_mpi_open_session_(ranks, channel);
#endif
  code = MPI_Comm_split(ranks, 0, 0, &channel->comm);
  if (code == MPI_SUCCESS) goss_mpi_end_at_finalize_(channel);
  return code;
}

static inline int goss_mpi_open_(void* context, void (*end)(void*), void* library, void** opened) {
  goss_mpi_channel_* const channel = (goss_mpi_channel_*)malloc(sizeof *channel);
  int code;
  if (!channel) return MPI_ERR_NO_MEM;
  channel->self = MPI_COMM_SELF;
  channel->end = end;
  channel->library = library;
  code = goss_mpi_connect_(*(MPI_Comm*)context, channel);
  if (code != MPI_SUCCESS) return free(channel), code;
  MPI_Comm_set_errhandler(channel->comm, MPI_ERRORS_RETURN);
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
  goss_mpi_channel_* const channel = (goss_mpi_channel_*)opened;
  goss_mpi_channels_* const channels = goss_mpi_lock_();
  goss_mpi_channel_** place = &channels->newest;
  while (*place && *place != channel) place = &(*place)->older;
  if (*place) *place = channel->older;
  goss_mpi_unlock_(channels);
  MPI_Comm_free(&channel->comm);
#ifdef MPI_SESSION_NULL
  if (channel->session != MPI_SESSION_NULL) MPI_Session_finalize(&channel->session);
#endif
  free(channel);
}

static inline int goss_mpi_progress_(void* channel) {
  MPI_Status status;
  int has_message;
  return MPI_Iprobe(MPI_ANY_SOURCE, MPI_ANY_TAG, ((goss_mpi_channel_*)channel)->comm, &has_message, &status);
}

static inline void goss_mpi_error_string_(int error, char* text, size_t capacity) {
  char words[MPI_MAX_ERROR_STRING] = "";
  int length = 0;
  MPI_Error_string(error, words, &length);
  if ((size_t)length >= capacity) length = (int)capacity - 1;
  for (text[length] = '\0'; length-- > 0;) text[length] = words[length];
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
  int level = MPI_THREAD_SINGLE; /* A communicator does not tell the thread level of its session. */
  if (goss_mpi_has_world_()) MPI_Query_thread(&level);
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
  messages.progress = goss_mpi_progress_;
  messages.error_string = goss_mpi_error_string_;
  messages.needs_threads = 0;
  return messages;
}

/* Returns the reason why no Gossamer communicator can be made over `comm`, or NULL if there is no obstacle. */
static inline const char* goss_mpi_mistake_(MPI_Comm comm) {
#ifdef MPI_SESSION_NULL
  /* Another communicator may belong to a session, which needs neither MPI_Init nor MPI_Finalize. */
  const int needs_init = comm == MPI_COMM_WORLD || comm == MPI_COMM_SELF;
#else
  const int needs_init = 1;
#endif
  int yes = 0;
  if (comm == MPI_COMM_NULL) return "mpi_comm is MPI_COMM_NULL";
  MPI_Initialized(&yes);
  if (needs_init && !yes) return "MPI_Init has not been called";
  MPI_Finalized(&yes);
  if (needs_init && yes) return "MPI_Finalize has been called";
  MPI_Comm_test_inter(comm, &yes);
  if (yes) return "mpi_comm is an intercommunicator: make one group of its two by MPI_Intercomm_merge";
  return NULL;
}

/* Makes a communicator over the ranks of `mpi_comm`. That may be any intracommunicator, such as a subset of the ranks
 * from MPI_Comm_split. The library uses `mpi_comm` only during this call. Collective and blocking.
 *
 * Later calls let MPI move the program's own messages while they wait. Under transport=mpi, which `auto` takes on some
 * machines, they also send their messages by MPI, on a communicator of their own.
 * docs/c_api.md#beside-mpi says what that means for threads and for the end of MPI.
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
