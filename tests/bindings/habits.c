/* habits CASE…: what MPI programs do, and what must go on as it does without Gossamer. It ends with 0 if the sums
 * are right. The cases are in the table at the end. */
#include <dlfcn.h>
#include <fcntl.h>
#include <mpi.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK(condition) \
  if (!(condition)) fprintf(stderr, "habits.c:%d: %s\n", __LINE__, #condition), MPI_Abort(MPI_COMM_WORLD, 1)

enum { COUNT = 50000 };

static int rank, size;

static void sum_on(MPI_Comm comm) {
  double* values = malloc(COUNT * sizeof *values);
  int ranks;
  MPI_Comm_size(comm, &ranks);
  for (int i = 0; i < COUNT; ++i) values[i] = i;
  CHECK(MPI_Allreduce(MPI_IN_PLACE, values, COUNT, MPI_DOUBLE, MPI_SUM, comm) == MPI_SUCCESS);
  for (int i = 0; i < COUNT; ++i) CHECK(values[i] == (double)i * ranks);
  free(values);
}

static void sum(void) {
  sum_on(MPI_COMM_WORLD);
}

static int sum_in_callback(MPI_Comm self, int key, void* value, void* extra) {
  (void)self, (void)key, (void)value, (void)extra;
  return sum(), MPI_SUCCESS;
}

/* A library that makes its last sum within MPI_Finalize. Its callback comes between the first sum and the second. */
static void finalizing(void) {
  double small = 1;
  int key;
  MPI_Allreduce(MPI_IN_PLACE, &small, 1, MPI_DOUBLE, MPI_SUM, MPI_COMM_WORLD);
  MPI_Comm_create_keyval(MPI_COMM_NULL_COPY_FN, sum_in_callback, &key, NULL);
  MPI_Comm_set_attr(MPI_COMM_SELF, key, NULL);
  sum();
}

/* Only the last rank loads the library that GPU_LIBRARY names. */
static void gpu(void) {
  if (rank == size - 1) CHECK(dlopen(getenv("GPU_LIBRARY"), RTLD_NOW | RTLD_LOCAL) != NULL);
}

static void late(void) {
  sum_on(MPI_COMM_WORLD);
  if (rank == size - 1) sleep(1);
  sum_on(MPI_COMM_WORLD);
}

/* A solver with a communicator for each level, over all ranks and over some; and half of its descriptors for files. */
static void many(void) {
  struct rlimit limit = {256, 256};
  MPI_Comm level;
  setrlimit(RLIMIT_NOFILE, &limit);
  for (int i = 0; i < 120; ++i) {
    if (i % 2 == 0) MPI_Comm_dup(MPI_COMM_WORLD, &level);
    if (i % 2 == 1) MPI_Comm_split(MPI_COMM_WORLD, 0, (rank + i) % size, &level);
    sum_on(level);
  }
  for (int i = 0; i < 128; ++i) CHECK(open("/dev/null", O_RDONLY) >= 0);
  sum_on(level);
}

static void short_lived(void) {
  for (int i = 0; i < 300; ++i) {
    MPI_Comm step;
    MPI_Comm_dup(MPI_COMM_WORLD, &step);
    sum_on(step);
    MPI_Comm_free(&step);
  }
}

/* Ranks free their communicators in different orders, and some never. */
static void freed(void) {
  MPI_Comm both[2];
  for (int i = 0; i < 2; ++i) MPI_Comm_dup(MPI_COMM_WORLD, &both[i]), sum_on(both[i]);
  if (rank == 1) return;
  MPI_Comm_free(&both[rank % 2]);
  MPI_Comm_free(&both[1 - rank % 2]);
}

static void* sums_of_thread(void* comm) {
  for (int i = 0; i < 100; ++i) sum_on(*(MPI_Comm*)comm);
  return NULL;
}
static void threads(void) {
  MPI_Comm both[2];
  pthread_t other;
  for (int i = 0; i < 2; ++i) MPI_Comm_dup(MPI_COMM_WORLD, &both[i]);
  pthread_create(&other, NULL, sums_of_thread, &both[rank % 2]);
  sums_of_thread(&both[1 - rank % 2]);
  pthread_join(other, NULL);
}

static void forked(void) {
  int status = -1;
  sum_on(MPI_COMM_WORLD);
  const pid_t child = fork();
  if (child == 0) exit(0);
  CHECK(waitpid(child, &status, 0) == child && status == 0);
  CHECK(system("/bin/true") == 0);
  sum_on(MPI_COMM_WORLD);
}

static void inter(void) {
  MPI_Comm half, both;
  double one = 1, *values = calloc(COUNT, sizeof one);
  const int side = rank > 0;
  MPI_Comm_split(MPI_COMM_WORLD, side, rank, &half);
  MPI_Intercomm_create(half, 0, MPI_COMM_WORLD, !side, 7, &both);
  for (int i = 0; i < COUNT; ++i) values[i] = one;
  double* sums = calloc(COUNT, sizeof one);
  CHECK(MPI_Allreduce(values, sums, COUNT, MPI_DOUBLE, MPI_SUM, both) == MPI_SUCCESS);
  CHECK(sums[COUNT - 1] == (side ? 1 : size - 1)); /* of the other group */
}

static void empty(void) {
  CHECK(MPI_Allreduce(MPI_IN_PLACE, NULL, 0, MPI_DOUBLE, MPI_SUM, MPI_COMM_WORLD) == MPI_SUCCESS);
}

/* An MPI whose MPI_REAL has 8 bytes, as far as those can tell who ask it. */
static int real_has_8_bytes;
int PMPI_Type_size(MPI_Datatype type, int* bytes) {
  if (type == MPI_REAL && real_has_8_bytes) return *bytes = 8, MPI_SUCCESS;
  return MPI_Type_size(type, bytes);
}
static void real8(void) {
  double* values = malloc(COUNT * sizeof *values);
  real_has_8_bytes = 1;
  for (int i = 0; i < COUNT; ++i) values[i] = 0.1 * i;
  MPI_Allreduce(MPI_IN_PLACE, values, COUNT, MPI_REAL, MPI_SUM, MPI_COMM_WORLD);
  for (int i = 0; i < COUNT; ++i) CHECK(values[i] > 0.0999 * i * size - 1e-9 && values[i] < 0.1001 * i * size + 1e-9);
}

#if MPI_VERSION >= 4
static int sessions(void) {
  MPI_Session session;
  MPI_Group group;
  MPI_Comm comm;
  MPI_Session_init(MPI_INFO_NULL, MPI_ERRORS_ARE_FATAL, &session);
  MPI_Group_from_session_pset(session, "mpi://WORLD", &group);
  MPI_Comm_create_from_group(group, "habits", MPI_INFO_NULL, MPI_ERRORS_ARE_FATAL, &comm);
  sum_on(comm);
  MPI_Group_free(&group);
  MPI_Comm_free(&comm);
  return MPI_Session_finalize(&session);
}
#else
static int sessions(void) {
  return 0;
}
#endif

int main(int argc, char** argv) {
  static const struct {
    const char* name;
    void (*run)(void);
  } kCases[] = {{"late", late},   {"many", many},       {"short_lived", short_lived},
                {"freed", freed}, {"threads", threads}, {"forked", forked},
                {"inter", inter}, {"empty", empty},     {"real8", real8},
                {"sum", sum},     {"gpu", gpu},         {"finalizing", finalizing}};
  const char* first = argc > 1 ? argv[1] : "";
  int level = MPI_THREAD_SINGLE;
  if (strcmp(first, "sessions") == 0) return sessions();
  MPI_Init_thread(&argc, &argv, strcmp(first, "threads") == 0 ? MPI_THREAD_MULTIPLE : MPI_THREAD_SINGLE, &level);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &size);
  for (int each = 1; each < argc; ++each) {
    for (size_t i = 0; i < sizeof kCases / sizeof *kCases; ++i) {
      if (strcmp(kCases[i].name, argv[each]) == 0) kCases[i].run();
    }
  }
  return MPI_Finalize();
}
