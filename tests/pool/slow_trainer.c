/* mpirun -n 2 slow_trainer: what a stream costs a solver that drops rows, beside a trainer that sleeps half of the
 * time.
 *
 * The solver makes the same steps with and without a stream, in turns. The share of its time in which it does not
 * compute holds even where the processor's speed varies. Then one long stream shows the solver's memory, and the
 * processor time that all its threads spend beside the computation. */
#define _POSIX_C_SOURCE 200809L /* NOLINT(bugprone-reserved-identifier) */
#include <gossamer/gossamer_mpi.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { kTurns = 11, kSteps = 100, kCells = 1 << 14, kSweeps = 800, kRowBytes = 256, kRows = 256, kQueueRows = 2048 };
enum { kCapacity = 2048, kModelBytes = 1 << 20 };
static const double kAwakeSeconds = 0.2;

static float cells[2][kCells];
static char rows[kRows][kRowBytes], model[kModelBytes];

static double computed_seconds; /* of the processor, in the solver's steps */

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s\n", goss_last_error());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

static void compute(void) {
  for (int sweep = 0; sweep < kSweeps; ++sweep) {
    const float* const from = cells[sweep % 2];
    float* const to = cells[1 - sweep % 2];
    for (int i = 1; i < kCells - 1; ++i) to[i] = 0.25F * (from[i - 1] + from[i] + from[i + 1] + 1);
    __asm__ volatile("" : : "r"(to) : "memory");
  }
}

static double seconds_of(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return (double)time.tv_sec + 1e-9 * (double)time.tv_nsec;
}

static double resident_megabytes(void) {
  char line[200] = "";
  char* second = line;
  FILE* const file = fopen("/proc/self/statm", "r");
  if (file == NULL || fgets(line, sizeof line, file) == NULL) MPI_Abort(MPI_COMM_WORLD, 1);
  fclose(file);
  strtol(line, &second, 10);
  return 1e-6 * (double)(strtol(second, NULL, 10) * sysconf(_SC_PAGESIZE));
}

/* Without a pool the trainer ends when the solver's message has come. */
static int has_solver_ended(goss_pool* pool) {
  goss_pool_info info = {.struct_size = sizeof info};
  if (pool != NULL) check(goss_pool_query(pool, &info));
  if (pool == NULL) MPI_Iprobe(0, 0, MPI_COMM_WORLD, &info.has_ended, MPI_STATUS_IGNORE);
  return info.has_ended;
}

static void train(goss_pool* pool) {
  while (!has_solver_ended(pool)) {
    for (const double start = MPI_Wtime(); MPI_Wtime() - start < kAwakeSeconds; compute()) {
      if (pool != NULL) check(goss_pool_deal(pool));
      if (goss_pool_count(pool) > 0) check(goss_pool_draw(pool, rows, kRows));
    }
    if (pool != NULL) check(goss_pool_publish(pool, model, sizeof model));
    nanosleep(&(struct timespec){.tv_nsec = (long)(1e9 * kAwakeSeconds)}, NULL);
  }
  if (pool == NULL) MPI_Recv(NULL, 0, MPI_BYTE, 0, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
}

static double solve(goss_pool* pool, int steps) {
  const double start = MPI_Wtime();
  for (int step = 0; step < steps; ++step) {
    computed_seconds -= seconds_of(CLOCK_THREAD_CPUTIME_ID);
    compute();
    computed_seconds += seconds_of(CLOCK_THREAD_CPUTIME_ID);
    if (pool == NULL) continue;
    check(goss_pool_add(pool, rows, kRows));
    check(goss_pool_deal(pool));
    check(goss_pool_fetch(pool, model, sizeof model, NULL));
    (void)has_solver_ended(pool);
  }
  return MPI_Wtime() - start;
}

static int by_value(const void* left, const void* right) {
  return (*(const double*)left > *(const double*)right) - (*(const double*)left < *(const double*)right);
}

static double median(double values[kTurns]) {
  qsort(values, kTurns, sizeof *values, by_value);
  return values[kTurns / 2];
}

static goss_pool* make_stream(goss_comm* comm) {
  const goss_pool_options options = {.struct_size = sizeof options,
                                     .stream = 1,
                                     .when_full = GOSS_FULL_DROP,
                                     .queue_rows = kQueueRows,
                                     .model_bytes = sizeof model};
  goss_pool* pool = NULL;
  check(goss_pool_create_with(comm, kRowBytes, goss_comm_rank(comm) == 0 ? 0 : kCapacity, &options, &pool));
  return pool;
}

static void measure_time(goss_comm* comm) {
  const int solves = goss_comm_rank(comm) == 0;
  double alone[kTurns], ratios[kTurns], beside[2][kTurns];
  for (int turn = 0; turn < kTurns; ++turn) {
    double seconds[2] = {1, 1};
    for (int half = 0; half < 2; ++half) {
      const int streams = (turn + half) % 2;
      goss_pool* const pool = streams ? make_stream(comm) : NULL;
      check(goss_barrier(comm));
      computed_seconds = 0;
      if (solves) seconds[streams] = solve(pool, kSteps);
      beside[streams][turn] = 1 - computed_seconds / seconds[streams];
      if (solves && !streams) MPI_Send(NULL, 0, MPI_BYTE, 1, 0, MPI_COMM_WORLD);
      if (!solves) train(pool);
      goss_pool_destroy(pool);
    }
    alone[turn] = seconds[0];
    ratios[turn] = seconds[1] / seconds[0];
  }
  if (!solves) return;
  const double lost = 100 * (median(ratios) - 1);
  printf("a step takes %.1f ms and adds %d kB; the stream costs %.1f %% (turns: %.1f to %.1f %%)\n",
         1e3 * median(alone) / kSteps, kRows * kRowBytes / 1000, lost, 100 * (ratios[0] - 1),
         100 * (ratios[kTurns - 1] - 1));
  printf("the solver does not compute for %.1f %% of its time, and without the stream for %.1f %%\n",
         100 * median(beside[1]), 100 * median(beside[0]));
}

static void measure_memory(goss_comm* comm) {
  goss_pool* const pool = make_stream(comm);
  goss_pool_info info = {.struct_size = sizeof info};
  if (goss_comm_rank(comm) == 1) train(pool);
  for (int fifth = 1; goss_comm_rank(comm) == 0 && fifth <= 5; ++fifth) {
    const double start = seconds_of(CLOCK_PROCESS_CPUTIME_ID);
    computed_seconds = 0;
    solve(pool, kSteps);
    const double used = seconds_of(CLOCK_PROCESS_CPUTIME_ID) - start;
    check(goss_pool_query(pool, &info));
    printf("after %d queues' worth of rows: %.1f MB resident, %.0f %% dropped, %.1f %% more processor time\n",
           fifth * kSteps * kRows / kQueueRows, resident_megabytes(),
           100 * (double)info.dropped_rows / (fifth * kSteps * kRows), 100 * (used / computed_seconds - 1));
  }
  goss_pool_destroy(pool);
}

int main(int argc, char** argv) {
  goss_comm* comm = NULL;
  MPI_Init(&argc, &argv);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "log=error", &comm));
  if (goss_comm_size(comm) != 2) MPI_Abort(MPI_COMM_WORLD, 2);
  measure_time(comm);
  measure_memory(comm);
  goss_comm_destroy(comm);
  return MPI_Finalize();
}
