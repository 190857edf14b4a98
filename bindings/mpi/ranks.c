#include "ranks.h"

#include <dirent.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "gpus.h"
#include "library.h"
#include "messages.h"
#include "report.h"
#include "say.h"
#include "settings.h"

/* Bytes in sums that pay for the first communicator, which takes some 100 ms to make. Later ones cost more: a program
 * may have a thousand groups of ranks. */
static const size_t kPrice = (size_t)16 << 20;

/* Order of memory: is_running() writes the settings and the keys, and then stores RUNNING with release. Its load
 * without the mutex acquires them. `met` is relaxed, since it only has to give different numbers. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards what follows */
static enum { BEFORE_INIT, RUNNING, FINALIZED } phase = BEFORE_INIT;
static int key_of_ranks, key_of_end; /* of MPI's attributes */
static Ranks* first;                 /* all with a key or a communicator, by number */
static unsigned long met;            /* how many communicators this rank has had in meet() */
static size_t connected;             /* how many have a communicator */
static long descriptors_held;        /* by those */
static long descriptors_each = 32;   /* what one has taken at most; at first a guess */
static int has_failed;               /* to make a communicator. It may have taken minutes, and so might the next one */

/* The ranks in the list with the same key, which is not 0; else puts these there. */
static Ranks* shared(Ranks* ranks) {
  Ranks *known, **place = &first;
  pthread_mutex_lock(&mutex);
  for (known = first; known != NULL && (ranks->key == 0 || known->key != ranks->key); known = known->next) continue;
  if (known == NULL) {
    while (*place != NULL && (*place)->number < ranks->number) place = &(*place)->next;
    ranks->next = *place;
    *place = known = ranks;
  }
  pthread_mutex_unlock(&mutex);
  return known;
}

/* When an MPI communicator is freed. What is in the list stays: other communicators may use it, now or later, and to
 * end a goss_comm takes all ranks, while MPI_Comm_free waits for nobody. */
static int forget(MPI_Comm comm, int keyval, void* value, void* extra) {
  Ranks* ranks = value;
  (void)comm, (void)keyval, (void)extra;
  if (ranks->key == 0 && ranks->comm == NULL) free(ranks);
  return MPI_SUCCESS;
}

/* MPI_Finalize begins by deleting the attributes of MPI_COMM_SELF. All ranks end their communicators in one order,
 * since each waits a while for the others. */
static int end(MPI_Comm comm, int keyval, void* value, void* extra) {
  (void)comm, (void)keyval, (void)value, (void)extra;
  pthread_mutex_lock(&mutex);
  __atomic_store_n(&phase, FINALIZED, __ATOMIC_RELEASE);
  pthread_mutex_unlock(&mutex);
  for (Ranks* ranks = first; ranks != NULL; ranks = ranks->next) {
    if (ranks->comm != NULL) gossamer.comm_destroy(ranks->comm);
  }
  return MPI_SUCCESS;
}

static int is_running(void) {
  int initialized = 0, finalized = 0, running;
  if (__atomic_load_n(&phase, __ATOMIC_ACQUIRE) == RUNNING) return 1;
  pthread_mutex_lock(&mutex);
  if (phase == BEFORE_INIT) {
    PMPI(Initialized)(&initialized);
    PMPI(Finalized)(&finalized);
    if (initialized && !finalized) {
      read_settings();
      PMPI(Comm_create_keyval)(MPI_COMM_NULL_COPY_FN, forget, &key_of_ranks, NULL);
      PMPI(Comm_create_keyval)(MPI_COMM_NULL_COPY_FN, end, &key_of_end, NULL);
      PMPI(Comm_set_attr)(MPI_COMM_SELF, key_of_end, NULL);
      __atomic_store_n(&phase, RUNNING, __ATOMIC_RELEASE);
    }
  }
  running = phase == RUNNING;
  pthread_mutex_unlock(&mutex);
  return running;
}

static unsigned long hash_of(const void* data, size_t bytes) {
  const unsigned char* each = data;
  unsigned long hash = 14695981039346656037UL;
  for (size_t i = 0; i < bytes; ++i) hash = (hash ^ each[i]) * 1099511628211UL;
  return hash;
}

/* What ranks compare when they first meet. */
enum { SETTINGS, HOST, THREADS, GPU_DEVICE, NUMBER, FACTS };

/* Sets is_same[i] if facts[i] is the same on all ranks, and facts[i] to the largest. */
static void compare(MPI_Comm comm, unsigned long* facts, int* is_same, int count) {
  unsigned long most[2 * FACTS];
  for (int i = 0; i < count; ++i) most[2 * i] = facts[i], most[2 * i + 1] = ~facts[i];
  PMPI(Allreduce)(MPI_IN_PLACE, most, 2 * count, MPI_UNSIGNED_LONG, MPI_MAX, comm);
  for (int i = 0; i < count; ++i) facts[i] = most[2 * i], is_same[i] = facts[i] == ~most[2 * i + 1];
}

int is_common(MPI_Comm comm, unsigned long number) {
  int is_same;
  compare(comm, &number, &is_same, 1);
  return is_same;
}

static unsigned long hash_of_host(void) {
  char name[MPI_MAX_PROCESSOR_NAME] = "";
  int length = 0;
  PMPI(Get_processor_name)(name, &length);
  return hash_of(name, (size_t)length);
}

/* A hash of the ranks and their order; 0 if some are not in MPI_COMM_WORLD, and so have no common names. */
static unsigned long key_of(MPI_Comm comm, int size) {
  MPI_Group world, group;
  int *own = malloc(2 * (size_t)size * sizeof *own), *in_world = own + size;
  unsigned long key;
  if (own == NULL) abort();
  for (int i = 0; i < size; ++i) own[i] = i;
  PMPI(Comm_group)(MPI_COMM_WORLD, &world);
  PMPI(Comm_group)(comm, &group);
  PMPI(Group_translate_ranks)(group, size, own, world, in_world);
  PMPI(Group_free)(&group);
  PMPI(Group_free)(&world);
  key = hash_of(in_world, (size_t)size * sizeof *in_world);
  for (int i = 0; i < size; ++i) {
    if (in_world[i] == MPI_UNDEFINED) key = 0;
  }
  free(own);
  return key;
}

/* From which size sums are made no slower than by MPI: docs/preload.md. */
static size_t least_bytes(int size, int on_one_host) {
  if (on_one_host) return 8 << 10;
  return (size_t)(size <= 2 ? 4 : size <= 4 ? 16 : 32) << 20;
}

/* The ranks of a communicator that has made no sum before. Two threads of a rank might make sums on two communicators
 * at a time, in another order than those of other ranks: so these share nothing. */
static Ranks* meet(MPI_Comm comm) {
  unsigned long facts[FACTS];
  int is_same[FACTS], inter = 0, size = 0, level = MPI_THREAD_SINGLE;
  Ranks *ranks = calloc(1, sizeof *ranks), *known;
  if (ranks == NULL) abort();
  PMPI(Comm_test_inter)(comm, &inter);
  PMPI(Comm_size)(comm, &size);
  if (inter || size == 1) {
    ranks->objection = inter ? "the communicator is an intercommunicator" : "the communicator has one rank";
    return ranks;
  }
  PMPI(Query_thread)(&level);
  facts[SETTINGS] = hash_of(&settings, sizeof settings);
  facts[HOST] = hash_of_host();
  facts[THREADS] = level == MPI_THREAD_MULTIPLE;
  facts[GPU_DEVICE] = (unsigned long)has_gpu_device();
  facts[NUMBER] = __atomic_add_fetch(&met, 1, __ATOMIC_RELAXED) << 32 | (unsigned)rank_of_world; /* nobody else's */
  compare(comm, facts, is_same, FACTS);
  if (!is_same[SETTINGS]) {
    say("gossamer: GOSSAMER_PMPI_MIN, GOSSAMER_PMPI_CALLER or GOSSAMER_CODEC differ between ranks (here %s): "
        "all sums are left to MPI\n",
        settings.caller);
    ranks->objection = "the ranks have different settings";
    return ranks;
  }
  ranks->objection = objection_to_settings;
  ranks->min_bytes = settings.min_bytes > 0 ? settings.min_bytes : least_bytes(size, is_same[HOST]);
  ranks->price = settings.min_bytes > 0 ? 0 : kPrice;
  ranks->number = facts[NUMBER];
  ranks->has_gpu_device = (int)facts[GPU_DEVICE];
  if (facts[THREADS]) return ranks;
  ranks->key = key_of(comm, size);
  if (ranks->key == 0) return ranks;
  known = shared(ranks);
  if (known != ranks) free(ranks);
  return known;
}

Ranks* ranks_of(MPI_Comm comm) {
  Ranks* ranks = NULL;
  int found = 0;
  if (!is_running()) return NULL;
  PMPI(Comm_get_attr)(comm, key_of_ranks, &ranks, &found);
  if (found) return ranks;
  ranks = meet(comm);
  PMPI(Comm_set_attr)(comm, key_of_ranks, ranks);
  return ranks;
}

static long open_descriptors(void) {
  DIR* folder = opendir("/proc/self/fd");
  long count = -3; /* "." and "..", and that of the folder */
  if (folder == NULL) return 0;
  while (readdir(folder) != NULL) ++count;
  closedir(folder);
  return count;
}

/* Whether half of the descriptors stay the program's after the next communicator, and there are enough for that one. */
static int has_descriptors(void) {
  struct rlimit limit;
  getrlimit(RLIMIT_NOFILE, &limit);
  return (rlim_t)(descriptors_held + descriptors_each) <= limit.rlim_cur / 2 &&
         (rlim_t)(open_descriptors() + descriptors_each) <= limit.rlim_cur;
}

static int gather(void* comm, const void* mine, void* all, size_t bytes) {
  return PMPI(Allgather)(mine, (int)bytes, MPI_BYTE, all, (int)bytes, MPI_BYTE, *(MPI_Comm*)comm);
}

/* Lets NaN pass, as MPI does, whatever the environment says. */
static goss_status create(const goss_bootstrap* bootstrap, const char* keys, goss_comm** comm) {
  const goss_messages messages = messages_of(bootstrap->context);
  char text[100];
  snprintf(text, sizeof text, "%s progress=polling nonfinite==%s", keys, is_lossy() ? "spread" : "pass");
  return gossamer.comm_create_over(bootstrap, &messages, text, comm);
}

/* A sum on a communicator that gives up after half a minute: it shows whether the network carries data. */
static goss_status try_out(const goss_bootstrap* bootstrap) {
  enum { COUNT = 1 << 17 };
  goss_comm* comm = NULL;
  float* values = calloc(COUNT, sizeof *values);
  goss_status status = create(bootstrap, "timeout==30 report==off", &comm);
  if (status != GOSS_OK) return free(values), status;
  status = gossamer.comm_allreduce(comm, values, values, COUNT, GOSS_FLOAT32, GOSS_SUM, "identity");
  gossamer.comm_destroy(comm);
  free(values);
  return status;
}

/* Whether a call has succeeded on all ranks; else the first one that has failed says why. */
static int has_succeeded(MPI_Comm comm, int rank, goss_status status) {
  int first_failed = status == GOSS_OK ? INT_MAX : rank;
  PMPI(Allreduce)(MPI_IN_PLACE, &first_failed, 1, MPI_INT, MPI_MIN, comm);
  if (first_failed == rank) say("gossamer: %s; sums are left to MPI\n", gossamer.last_error());
  return first_failed == INT_MAX;
}

/* Sets ranks->comm, on all ranks or on none. It waits for late ranks for ever, as MPI does. */
static void connect_ranks(Ranks* ranks, MPI_Comm mpi_comm) {
  goss_bootstrap bootstrap = {0, 0, gather, &mpi_comm};
  goss_comm* comm = NULL;
  PMPI(Comm_rank)(mpi_comm, &bootstrap.rank);
  PMPI(Comm_size)(mpi_comm, &bootstrap.size);
  const int works = has_succeeded(mpi_comm, bootstrap.rank, try_out(&bootstrap));
  const long before = open_descriptors();
  if (works && has_succeeded(mpi_comm, bootstrap.rank, create(&bootstrap, "timeout==1000000", &comm))) {
    ranks->comm = comm;
  } else {
    gossamer.comm_destroy(comm); /* which this rank may have, but not all */
  }
  if (ranks->comm != NULL && ranks->key == 0) shared(ranks);
  pthread_mutex_lock(&mutex);
  const long taken = open_descriptors() - before;
  if (taken > 0) descriptors_held += taken; /* other threads may have closed some */
  if (taken > descriptors_each || (taken > 0 && connected == 0)) descriptors_each = taken;
  if (ranks->comm == NULL) has_failed = 1;
  ++connected;
  pthread_mutex_unlock(&mutex);
}

/* What keeps ranks from connecting. Of different obstacles the ranks name the last. */
enum { NO_OBSTACLE, NOT_EARNED, FEW_DESCRIPTORS, FAILED };

/* What keeps this rank from making another communicator for these ranks. */
static int own_obstacle(const Ranks* ranks) {
  int obstacle = NO_OBSTACLE;
  pthread_mutex_lock(&mutex);
  if (has_failed) {
    obstacle = FAILED;
  } else if (settings.min_bytes == 0 && ranks->bytes / kPrice <= connected) {
    obstacle = NOT_EARNED;
  } else if (!has_descriptors()) {
    obstacle = FEW_DESCRIPTORS;
  } else if (!load_gossamer()) {
    has_failed = 1, obstacle = FAILED;
  }
  pthread_mutex_unlock(&mutex);
  return obstacle;
}

static const char* in_words(int obstacle) {
  if (obstacle == FAILED) return "connecting has failed, for the reason that a rank has printed";
  if (obstacle == FEW_DESCRIPTORS) return "a rank has too few file descriptors (ulimit -n)";
  return "the sums do not pay for connecting yet (GOSSAMER_PMPI_MIN)";
}

/* Whether any rank may have its arrays on a GPU of AMD or Intel. Collective. */
static int may_use_gpu(Ranks* ranks, MPI_Comm comm) {
  const int own = loaded_gpu_library();
  PMPI(Allreduce)(&own, &ranks->gpu_library, 1, MPI_INT, MPI_MAX, comm);
  if (ranks->gpu_library != 0) report_gpu_library(name_of_gpu_library(ranks->gpu_library));
  return ranks->gpu_library != 0;
}

const char* prepare_sum(Ranks* ranks, MPI_Comm comm, size_t bytes) {
  static const char kGpu[] = "the arrays may be on a GPU";
  if (ranks->gpu_library != 0) return kGpu;
  if (ranks->comm != NULL) return ranks->has_gpu_device && may_use_gpu(ranks, comm) ? kGpu : NULL;
  ranks->bytes += bytes;
  if (ranks->bytes < ranks->price) return in_words(ranks->obstacle);
  if (may_use_gpu(ranks, comm)) return kGpu;
  const int own = own_obstacle(ranks);
  PMPI(Allreduce)(&own, &ranks->obstacle, 1, MPI_INT, MPI_MAX, comm);
  ranks->price = 2 * ranks->bytes;
  if (ranks->obstacle == NO_OBSTACLE) {
    connect_ranks(ranks, comm);
    if (ranks->comm != NULL) return NULL;
    ranks->obstacle = FAILED;
  }
  return in_words(ranks->obstacle);
}

static int has_rank_0_of_world(MPI_Comm comm) {
  MPI_Group world, group;
  const int zero = 0;
  int rank = MPI_UNDEFINED;
  PMPI(Comm_group)(MPI_COMM_WORLD, &world);
  PMPI(Comm_group)(comm, &group);
  PMPI(Group_translate_ranks)(world, 1, &zero, group, &rank);
  PMPI(Group_free)(&group);
  PMPI(Group_free)(&world);
  return rank != MPI_UNDEFINED;
}

int is_reporter(MPI_Comm comm, int* size) {
  int initialized = 0, finalized = 0, rank = -1, rank_in_world = -1, size_of_world = 0;
  PMPI(Initialized)(&initialized);
  PMPI(Finalized)(&finalized);
  if (PMPI(Comm_rank)(comm, &rank) != MPI_SUCCESS) return 0;
  PMPI(Comm_size)(comm, size);
  if (!initialized || finalized) return rank == 0;
  PMPI(Comm_rank)(MPI_COMM_WORLD, &rank_in_world);
  if (rank_in_world != 0) return rank == 0 && !has_rank_0_of_world(comm);
  PMPI(Comm_size)(MPI_COMM_WORLD, &size_of_world);
  if (*size == size_of_world) *size = 0;
  return 1;
}
