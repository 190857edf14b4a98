/* mpirun -n 2 time_c [many]: rows of scripts/figures/interfaces.sh. With `many` it times only a very long list. */
#define _POSIX_C_SOURCE 200809L
#include <gossamer/gossamer_mpi.h>
#include <math.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { TURNS = 5, RANKS = 2 };

static int rank;

static void expect(int holds, const char* otherwise) {
  if (holds) return;
  fprintf(stderr, "%s\n", otherwise);
  MPI_Abort(MPI_COMM_WORLD, 1);
}

static void check(goss_status status) {
  if (status != GOSS_OK) expect(0, goss_last_error());
}

static goss_comm* comm_with(const char* config) {
  goss_comm* comm;
  check(goss_comm_create_mpi(MPI_COMM_WORLD, config, &comm));
  return comm;
}

static float value_at(size_t index, int of_rank) {
  return (float)(index % 16) / 16 + (float)of_rank;
}

static float* fill(float* values, size_t count) {
  expect(values != NULL, "out of memory");
  for (size_t i = 0; i < count; ++i) values[i] = value_at(i, rank);
  return values;
}

static float* new_values(size_t count) {
  return fill(malloc(count * sizeof(float)), count);
}

/* ---- Timing ---- */

typedef struct Work {
  void (*call)(void* context);
  void* context;
  int calls; /* in a turn */
} Work;

static double processor_seconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
  return (double)now.tv_sec + 1e-9 * (double)now.tv_nsec;
}

static double seconds_of_a_call(Work work) {
  MPI_Barrier(MPI_COMM_WORLD);
  const double start = processor_seconds();
  for (int i = 0; i < work.calls; ++i) work.call(work.context);
  return (processor_seconds() - start) / work.calls;
}

static int compare(const void* a, const void* b) {
  return (*(const double*)a > *(const double*)b) - (*(const double*)a < *(const double*)b);
}

static double median(double seconds[TURNS]) {
  qsort(seconds, TURNS, sizeof seconds[0], compare);
  return seconds[TURNS / 2];
}

static void print_row(const char* call, Work ours, const char* floor, Work theirs) {
  double our_seconds[TURNS], their_seconds[TURNS];
  seconds_of_a_call(ours);
  seconds_of_a_call(theirs);
  for (int turn = 0; turn < TURNS; ++turn) {
    our_seconds[turn] = seconds_of_a_call(ours);
    their_seconds[turn] = seconds_of_a_call(theirs);
  }
  if (rank == 0) printf("%s\t%g\t%g\t%s\n", call, median(our_seconds), median(their_seconds), floor);
}

/* ---- Lists of arrays ---- */

typedef struct List {
  goss_comm* comm;
  int count; /* It is also the number of the model. */
  size_t length;
  goss_array* arrays;
  float* packed;
} List;

static List new_list(goss_comm* comm, int count, size_t length) {
  const List list = {comm, count, length, calloc((size_t)count, sizeof(goss_array)), new_values(count * length)};
  for (int i = 0; i < count; ++i)
    list.arrays[i] = (goss_array){.data = new_values(length), .dtype = GOSS_FLOAT32, .rows = 1, .columns = length};
  return list;
}

static void free_list(List* list) {
  for (int i = 0; i < list->count; ++i) free(list->arrays[i].data);
  free(list->arrays);
  free(list->packed);
}

static void average_list(void* context) {
  const List* list = context;
  check(goss_allreduce_arrays(list->comm, list->count, list->count, list->arrays, GOSS_MEAN, NULL, NULL));
}

static void average_packed(void* context) {
  const List* list = context;
  const size_t bytes = list->length * sizeof(float);
  const goss_array one = {
      .data = list->packed, .dtype = GOSS_FLOAT32, .rows = 1, .columns = list->count * list->length};
  for (int i = 0; i < list->count; ++i) memcpy(list->packed + i * list->length, list->arrays[i].data, bytes);
  check(goss_allreduce_arrays(list->comm, 0, 1, &one, GOSS_MEAN, NULL, NULL));
  for (int i = 0; i < list->count; ++i) memcpy(list->arrays[i].data, list->packed + i * list->length, bytes);
}

static void expect_means(List* list, void (*average)(void*), float tolerance) {
  for (int i = 0; i < list->count; ++i) fill(list->arrays[i].data, list->length);
  average(list);
  for (int i = 0; i < list->count; ++i) {
    const float* const means = list->arrays[i].data;
    for (size_t k = 0; k < list->length; ++k)
      expect(fabsf(means[k] - value_at(k, 0) - 0.5F) <= tolerance, "a list has a wrong mean");
  }
}

static void time_list(const char* call, const char* config, size_t length, float tolerance) {
  List list = new_list(comm_with(config), 1000, length);
  print_row(call, (Work){average_list, &list, 3}, "packed", (Work){average_packed, &list, 3});
  expect_means(&list, average_list, tolerance);
  expect_means(&list, average_packed, tolerance);
  goss_comm_destroy(list.comm);
  free_list(&list);
}

static void time_many_arrays(void) {
  goss_comm* const comm = comm_with("log=error codec=int8");
  List many = new_list(comm, 15000, 1100), few = new_list(comm, 1500, 1100);
  print_row("C: 15,000 arrays, `int8`", (Work){average_list, &many, 1}, "1,500 arrays", (Work){average_list, &few, 3});
  expect_means(&many, average_list, 0.05F);
  goss_comm_destroy(comm);
  free_list(&many);
  free_list(&few);
}

/* ---- Shards ---- */

typedef struct Shards {
  goss_tensor* tensor;
  float *whole, *own;
  int length; /* of a shard */
} Shards;

static void gather(void* context) {
  const Shards* shards = context;
  check(goss_allgather(shards->tensor, shards->own, shards->whole, 0));
}

static void gather_by_mpi(void* context) {
  const Shards* shards = context;
  MPI_Allgather(shards->own, shards->length, MPI_FLOAT, shards->whole, shards->length, MPI_FLOAT, MPI_COMM_WORLD);
}

static void time_gather(const char* call, size_t count, int calls) {
  goss_comm* const comm = comm_with("log=error");
  const size_t length = count / RANKS;
  Shards shards = {NULL, new_values(count), new_values(length), (int)length};
  check(goss_tensor_create_sharded(comm, "shards", GOSS_FLOAT32, 1, &count, length, NULL, &shards.tensor));
  print_row(call, (Work){gather, &shards, calls}, "MPI", (Work){gather_by_mpi, &shards, calls});
  fill(shards.whole, count);
  gather(&shards);
  for (size_t i = 0; i < count; ++i)
    expect(shards.whole[i] == value_at(i % length, (int)(i / length)), "an all-gather has a wrong value");
  goss_comm_destroy(comm);
  free(shards.whole);
  free(shards.own);
}

/* ---- Pools ---- */

enum { ROW_FLOATS = 16, BATCH_ROWS = 1024, BATCH_FLOATS = BATCH_ROWS * ROW_FLOATS, KEPT_BATCHES = 1024 };

typedef struct Rows {
  goss_pool* pool;
  float *given, *got, *ring;
  size_t dealt_batches;
} Rows;

static void deal(void* context) {
  const Rows* rows = context;
  check(goss_pool_add(rows->pool, rows->given, BATCH_ROWS));
  check(goss_pool_deal(rows->pool));
}

static void deal_by_mpi(void* context) {
  Rows* rows = context;
  const int share = BATCH_FLOATS / RANKS;
  MPI_Alltoall(rows->given, share, MPI_FLOAT, rows->got, share, MPI_FLOAT, MPI_COMM_WORLD);
  memcpy(rows->ring + rows->dealt_batches++ % KEPT_BATCHES * BATCH_FLOATS, rows->got, sizeof(float[BATCH_FLOATS]));
}

static void time_deal(void) {
  goss_comm* const comm = comm_with("log=error");
  const size_t capacity = (size_t)KEPT_BATCHES * BATCH_ROWS;
  Rows rows = {NULL, new_values(BATCH_FLOATS), new_values(BATCH_FLOATS), new_values(capacity * ROW_FLOATS), 0};
  check(goss_pool_create(comm, sizeof(float[ROW_FLOATS]), capacity, GOSS_KEEP_NEWEST, &rows.pool));
  print_row("C: deal, 1,024 small rows", (Work){deal, &rows, 100}, "MPI", (Work){deal_by_mpi, &rows, 100});
  check(goss_pool_draw(rows.pool, rows.got, BATCH_ROWS));
  int of_others = 0;
  for (size_t i = 0; i < BATCH_FLOATS; ++i) {
    const int giver = (int)rows.got[i - i % ROW_FLOATS];
    expect(rows.got[i] == value_at(i, giver), "a pool has a wrong row");
    of_others += giver != rank;
  }
  expect(of_others > 0, "a pool has only this rank's rows");
  goss_comm_destroy(comm);
  free(rows.given);
  free(rows.got);
  free(rows.ring);
}

int main(int argc, char** argv) {
  int size;
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &size);
  expect(size == RANKS, "start two ranks");
  if (argc > 1) {
    time_many_arrays();
    return MPI_Finalize();
  }
  time_gather("C: all-gather, 1 KiB", 256, 100);
  time_deal();
  time_list("C: 1,000 arrays of 100", "log=error", 100, 0);
  time_list("C: 1,000 arrays of 2,000, `int8`", "transport=tcp node=off interface=lo log=error codec=int8", 2000,
            0.05F);
  return MPI_Finalize();
}
