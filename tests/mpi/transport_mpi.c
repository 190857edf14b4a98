/* What only transport=mpi promises:  mpirun -n 2 transport_mpi LEVEL CASE…
 *
 * LEVEL is a thread level of thread_levels.h. The cases `finalize` and `latecomer` end MPI, and must come last. */
#define _DEFAULT_SOURCE /* NOLINT(bugprone-reserved-identifier): for MAP_ANONYMOUS */
#include <pthread.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/mpi/conformance.h"
#include "tests/mpi/thread_levels.h"
#include "tests/support/c99_check.h"

#define BY_MPI "transport==mpi node==off "
enum { LARGE = 3 << 20 }; /* floats */

static int level;

static goss_comm* comm_over(MPI_Comm ranks, const char* config) {
  goss_comm* comm = NULL;
  OK(goss_comm_create_mpi(ranks, config, &comm));
  return comm;
}

static goss_status sum_one(goss_comm* comm, double* value) {
  return goss_comm_allreduce(comm, value, value, 1, GOSS_FLOAT64, GOSS_SUM, NULL);
}

static void count_ranks(goss_comm* comm) {
  double count = 1;
  OK(sum_one(comm, &count));
  TRUE(count == goss_comm_size(comm));
}

static int describes(const goss_comm* comm, const char* part) {
  char text[4096];
  OK(goss_comm_describe(comm, text, sizeof text));
  return strstr(text, part) != NULL;
}

static void conform(int as_over_tcp) {
  MPI_Comm world = MPI_COMM_WORLD;
  const goss_bootstrap ranks = goss_mpi_bootstrap(&world);
  const goss_messages messages = goss_mpi_messages(&world);
  TRUE(run_conformance(&ranks, &messages, as_over_tcp) > 0);
}
static void conformance(void) {
  conform(0);
}
static void short_pieces(void) {
  conform(1);
}

static void long_message(void) {
  MPI_Comm world = MPI_COMM_WORLD;
  const goss_bootstrap ranks = goss_mpi_bootstrap(&world);
  const goss_messages messages = goss_mpi_messages(&world);
  TRUE(carries_long_message(&ranks, &messages));
}

/* Each half of the ranks sums by itself, also after the program has freed its communicator. */
static void halves(void) {
  MPI_Comm half;
  double ours = rank, wanted = rank;
  MPI_Comm_split(MPI_COMM_WORLD, rank % 2, rank, &half);
  MPI_Allreduce(MPI_IN_PLACE, &wanted, 1, MPI_DOUBLE, MPI_SUM, half);
  goss_comm* const of_half = comm_over(half, BY_MPI);
  goss_comm* const of_all = comm_over(MPI_COMM_WORLD, BY_MPI);
  MPI_Comm_free(&half);
  OK(sum_one(of_half, &ours));
  TRUE(ours == wanted);
  count_ranks(of_all);
  goss_comm_destroy(of_half);
  goss_comm_destroy(of_all);
}

static void* sum_on_another_thread(void* comm) {
  double value = 1;
  if (level >= MPI_THREAD_SERIALIZED) return count_ranks(comm), NULL;
  EXPECT(GOSS_ERR_SYSTEM, sum_one(comm, &value));
  SAYS("MPI_THREAD_MULTIPLE");
  return NULL;
}

/* Under MPI_THREAD_MULTIPLE a call ends while rank 0 waits in MPI. Below that, the library's threads leave MPI alone.
 */
static void threads(void) {
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, BY_MPI);
  goss_tensor* tensor = NULL;
  goss_request* request = NULL;
  const size_t count = 1;
  float value = 1;
  pthread_t thread;
  TRUE(describes(comm, "transport mpi"));
  TRUE(describes(comm, "progress=polling") == (level != MPI_THREAD_MULTIPLE));
  OK(goss_tensor_create(comm, "t", GOSS_FLOAT32, 1, &count, NULL, &tensor));
  if (level == MPI_THREAD_MULTIPLE) {
    OK(goss_iallreduce(tensor, &value, GOSS_SUM, &request));
    if (rank != 0) OK(goss_wait(&request));
    MPI_Barrier(MPI_COMM_WORLD);
    if (rank == 0) OK(goss_wait(&request));
    TRUE(value == (float)size);
  } else {
    EXPECT(GOSS_ERR_UNSUPPORTED, goss_allreduce_on(tensor, &value, GOSS_SUM, NULL));
    SAYS("MPI_THREAD_MULTIPLE");
  }
  goss_tensor_destroy(tensor);
  TRUE(pthread_create(&thread, NULL, sum_on_another_thread, comm) == 0 && pthread_join(thread, NULL) == 0);
  goss_comm_destroy(comm);
}

static void refusals(void) {
  MPI_Comm world = MPI_COMM_WORLD;
  const goss_bootstrap ranks = goss_mpi_bootstrap(&world);
  goss_messages messages = goss_mpi_messages(&world);
  goss_comm* comm = NULL;
  REFUSED(goss_comm_create_mpi(world, BY_MPI "on_failure=continue", &comm));
  SAYS("when a rank dies");
  REFUSED(goss_comm_create_mpi(world, BY_MPI "on_failure=shrink", &comm));
  SAYS("when a rank dies");
  REFUSED(goss_comm_create_mpi(world, "transport==mpi:tls=tcp", &comm));
  SAYS("tls");
  REFUSED(goss_comm_create_mpi(world, rank == 1 ? BY_MPI "timeout=never" : BY_MPI, &comm));
  SAYS("never");
  EXPECT(GOSS_ERR_MISMATCH, goss_comm_create_mpi(world, rank == 1 ? "transport==tcp node==off" : BY_MPI, &comm));
  REFUSED(goss_comm_create(&ranks, BY_MPI, &comm)); /* as in a program that has an older gossamer_mpi.h */
  SAYS("compiled again");
  messages.any = NULL;
  REFUSED(goss_comm_create_over(&ranks, &messages, BY_MPI, &comm));
  REFUSED(goss_comm_create_over(&ranks, NULL, BY_MPI, &comm));
}

static int count_sockets(void) {
  struct stat file;
  int count = 0;
  for (int descriptor = 0; descriptor < 1024; ++descriptor)
    count += fstat(descriptor, &file) == 0 && S_ISSOCK(file.st_mode);
  return count;
}

static void sockets(void) {
  goss_comm_destroy(comm_over(MPI_COMM_WORLD, BY_MPI)); /* MPI may connect only now. */
  const int before = count_sockets();
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, "transport==mpi");
  count_ranks(comm);
  TRUE(count_sockets() == before);
  goss_comm_destroy(comm);
}

/* Rank 1 stops in the middle of a call, and goes on when rank 0 has given up and has unmapped its buffer. Any access to
 * that buffer would end the program. Later communicators must not get the messages that were left over. */
static void timeout(void) {
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, BY_MPI "timeout==1 progress==polling");
  float* const data = mmap(NULL, LARGE * sizeof *data, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  goss_request* request = NULL;
  int done = 0;
  for (int i = 0; i < LARGE; ++i) data[i] = 1;
  MPI_Barrier(MPI_COMM_WORLD);
  OK(goss_comm_iallreduce(comm, data, data, LARGE, GOSS_FLOAT32, GOSS_SUM, NULL, &request));
  if (rank == 0) {
    EXPECT(GOSS_ERR_TIMEOUT, goss_wait(&request));
    SAYS("rank 1 did not answer");
    munmap(data, LARGE * sizeof *data);
  }
  for (int has_sums = 0; rank == 1 && !has_sums;) {
    OK(goss_test(&request, &done));
    TRUE(!done);
    for (int i = 0; i < LARGE; i += 1024) has_sums |= data[i] != 1;
  }
  MPI_Barrier(MPI_COMM_WORLD);
  if (rank == 1) EXPECT(GOSS_ERR_TIMEOUT, goss_wait(&request));
  MPI_Barrier(MPI_COMM_WORLD);
  goss_comm_destroy(comm);
  goss_comm* const next = comm_over(MPI_COMM_WORLD, BY_MPI);
  count_ranks(next);
  goss_comm_destroy(next);
}

static void mismatch(void) {
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, BY_MPI);
  double values[2] = {0, 0};
  EXPECT(GOSS_ERR_MISMATCH, goss_comm_allreduce(comm, values, values, rank == 1 ? 2 : 1, GOSS_FLOAT64, GOSS_SUM, NULL));
  goss_comm_destroy(comm);
}

/* Rank 1 goes back to an older state. In a ring of four, rank 3 exchanges nothing with rank 1. */
static void far_mismatch(void) {
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, BY_MPI "topology==ring");
  goss_tensor* tensor = NULL;
  float values[3] = {0, 0, 0};
  const size_t count = 3;
  char state[4096];
  size_t bytes = 0;
  goss_status status = GOSS_OK;
  OK(goss_tensor_create(comm, "w", GOSS_FLOAT32, 1, &count, "identity", &tensor));
  OK(goss_tensor_save(tensor, state, sizeof state, &bytes));
  OK(goss_mix(tensor, values));
  MPI_Barrier(MPI_COMM_WORLD);
  if (rank == 1) OK(goss_tensor_load(tensor, state, bytes));
  while (status == GOSS_OK) status = goss_mix(tensor, values);
  EXPECT(GOSS_ERR_MISMATCH, status);
  SAYS("load states of one step");
  goss_comm_destroy(comm);
}

static const char* encode_nothing(void* context, const goss_chunk* chunk, const float* values, void* payload,
                                  size_t* bytes) {
  (void)context, (void)chunk, (void)values, (void)payload;
  *bytes = 0;
  return rank == 1 ? "no tables" : NULL;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): goss_codec prescribes the type */
static const char* decode_nothing(void* context, const goss_chunk* chunk, const void* data, size_t bytes, float* out) {
  (void)context, (void)chunk, (void)data, (void)bytes, (void)out;
  return NULL;
}

/* A rank that waits for a message learns why its peer has failed. */
static void cause(void) {
  const goss_codec codec = {sizeof codec, "complaining", encode_nothing, decode_nothing, NULL, 0, NULL};
  static float values[1009];
  OK(goss_codec_register(&codec));
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, BY_MPI "min_compress==0");
  MPI_Barrier(MPI_COMM_WORLD);
  EXPECT(GOSS_ERR_ARGUMENT, goss_comm_allreduce(comm, values, values, 1009, GOSS_FLOAT32, GOSS_SUM, "complaining"));
  SAYS("no tables");
  goss_comm_destroy(comm);
}

/* So does a rank that waits in shared memory. */
static void cause_on_a_host(void) {
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, "transport==mpi timeout==200");
  goss_request* request = NULL;
  double value = 1;
  count_ranks(comm); /* The first sum sets up the shared memory. */
  if (rank == 1) {
    OK(goss_comm_iallreduce(comm, &value, &value, 1, GOSS_FLOAT64, GOSS_SUM, NULL, &request));
    EXPECT(GOSS_ERR_PEER, goss_abandon(&request));
  }
  MPI_Barrier(MPI_COMM_WORLD);
  if (rank == 0) sum_one(comm, &value); /* It may end well: rank 1 has left its value in shared memory. */
  EXPECT(GOSS_ERR_PEER, sum_one(comm, &value));
  SAYS("rank 1 has abandoned a call");
  goss_comm_destroy(comm);
}

/* A rank that waits for one that has left hears so before its timeout. */
static void departure(void) {
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, BY_MPI "timeout==200");
  if (rank == 0) {
    EXPECT(GOSS_ERR_PEER, goss_barrier(comm));
    SAYS("rank 1");
  }
  goss_comm_destroy(comm);
}

static int closed;
static void count_and_close(void* channel) {
  ++closed;
  goss_mpi_close_(channel);
}

/* MPICH has only some 2000 communicators. So each must be given back at once, and not only by MPI_Finalize. */
static void many(void) {
  MPI_Comm world = MPI_COMM_WORLD;
  const goss_bootstrap ranks = goss_mpi_bootstrap(&world);
  goss_messages messages = goss_mpi_messages(&world);
  messages.close = count_and_close;
  for (int made = 1; made <= 5; ++made) {
    goss_comm* comm = NULL;
    OK(goss_comm_create_over(&ranks, &messages, BY_MPI, &comm));
    count_ranks(comm);
    goss_comm_destroy(comm);
    TRUE(closed == made);
  }
}

/* Rank 0 destroys one communicator before MPI_Finalize, and the other ranks do so afterwards. */
static void finalize(void) {
  goss_comm* const late = comm_over(MPI_COMM_WORLD, BY_MPI);
  goss_comm* const mixed = comm_over(MPI_COMM_WORLD, BY_MPI);
  double value = 1;
  count_ranks(late);
  if (rank == 0) goss_comm_destroy(mixed);
  MPI_Finalize();
  EXPECT(GOSS_ERR_SYSTEM, sum_one(late, &value));
  SAYS("MPI_Finalize");
  goss_comm_destroy(late);
  if (rank != 0) goss_comm_destroy(mixed);
}

/* Rank 1 comes to MPI_Finalize so late that rank 0 has stopped waiting for its farewell. Both must end all the same. */
static void latecomer(void) {
  goss_comm* const comm = comm_over(MPI_COMM_WORLD, BY_MPI "timeout==0.5");
  if (rank == 1) sleep(2);
  goss_comm_destroy(comm);
  MPI_Finalize();
}

int main(int argc, char** argv) {
  static const struct {
    const char* name;
    void (*run)(void);
  } kCases[] = {{"conformance", conformance},
                {"short_pieces", short_pieces},
                {"halves", halves},
                {"threads", threads},
                {"refusals", refusals},
                {"sockets", sockets},
                {"timeout", timeout},
                {"mismatch", mismatch},
                {"far_mismatch", far_mismatch},
                {"cause", cause},
                {"cause_on_a_host", cause_on_a_host},
                {"departure", departure},
                {"many", many},
                {"finalize", finalize},
                {"latecomer", latecomer},
                {"long_message", long_message}};
  const size_t cases = sizeof kCases / sizeof *kCases;
  int is_finalized = 0;
  level = init_mpi_at(argc > 1 ? argv[1] : "");
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &size);
  TRUE(argc > 2 && size > 1);
  for (int i = 2; i < argc; ++i) {
    size_t found = 0;
    while (found < cases && strcmp(kCases[found].name, argv[i]) != 0) ++found;
    TRUE(found < cases);
    kCases[found].run();
    if (rank == 0) printf("%s: ok\n", argv[i]);
  }
  MPI_Finalized(&is_finalized);
  return is_finalized ? 0 : MPI_Finalize();
}
