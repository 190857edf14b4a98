/* How long rank 0 waits for rank 1 in a communicator from MPI:  mpirun -n 2 guest_late
 *
 * The minutes pass quickly, since rank 0 puts its clock forward while it waits. */
#define _DEFAULT_SOURCE /* NOLINT(bugprone-reserved-identifier): for syscall */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "tests/support/c99_check.h"

enum { COUNT = 100000, MINUTE = 60, NEVER = -1 };

static __thread long half_seconds_ahead;
static long half_seconds_to_arrival;

/* Takes the place of the C library's function, also for Gossamer. */
__attribute__((visibility("default"))) int clock_gettime(clockid_t clock, struct timespec* now) {
  const int result = (int)syscall(SYS_clock_gettime, clock, now);
  if (clock != CLOCK_MONOTONIC) return result;
  now->tv_nsec += half_seconds_ahead % 2 * 500000000;
  now->tv_sec += half_seconds_ahead / 2 + now->tv_nsec / 1000000000;
  now->tv_nsec %= 1000000000;
  return result;
}

static double now_in_seconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (double)now.tv_sec + 1e-9 * (double)now.tv_nsec;
}

static void wake_rank_1(void) {
  MPI_Send(NULL, 0, MPI_BYTE, 1, 0, MPI_COMM_WORLD);
}

static void sleep_until_woken(void) {
  for (int is_woken = 0; !is_woken; usleep(1000)) MPI_Iprobe(0, 0, MPI_COMM_WORLD, &is_woken, MPI_STATUS_IGNORE);
  MPI_Recv(NULL, 0, MPI_BYTE, 0, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
}

/* After a longer step the library would take this rank for stopped, and count its wait anew. */
static int let_time_pass(void) {
  if (half_seconds_to_arrival == 0) return 0;
  ++half_seconds_ahead;
  if (--half_seconds_to_arrival == 0) wake_rank_1();
  return 0;
}

/* Rank 1 joins a sum so many seconds after rank 0. Returns the status of the sum, and rank 0's lines in `log`. */
static goss_status sum_with_delay(const char* config, long seconds, FILE* log) {
  static float values[COUNT];
  const int own_stderr = dup(STDERR_FILENO);
  goss_status status = GOSS_OK;
  goss_comm* comm = NULL;
  OK(goss_comm_create_mpi(MPI_COMM_WORLD, config, &comm));
  for (int i = 0; i < COUNT; ++i) values[i] = 1;
  OK(goss_comm_allreduce(comm, values, values, COUNT, GOSS_FLOAT32, GOSS_SUM, NULL));
  MPI_Barrier(MPI_COMM_WORLD);
  half_seconds_to_arrival = 2 * seconds;
  goss_set_interrupt(rank == 0 ? let_time_pass : NULL);
  if (rank == 1) sleep_until_woken();
  dup2(fileno(log), STDERR_FILENO);
  if (rank == 0 || seconds != NEVER) {
    status = goss_comm_allreduce(comm, values, values, COUNT, GOSS_FLOAT32, GOSS_SUM, NULL);
    TRUE(status != GOSS_OK || (values[0] == 4 && values[COUNT - 1] == 4));
  }
  dup2(own_stderr, STDERR_FILENO);
  close(own_stderr);
  goss_set_interrupt(NULL);
  if (rank == 0 && half_seconds_to_arrival != 0) wake_rank_1();
  goss_comm_destroy(comm);
  return status;
}

static void late_rank_is_awaited(const char* config) {
  FILE* const log = tmpfile();
  char line[500];
  int reminders = 0;
  OK(sum_with_delay(config, 5 * MINUTE, log));
  TRUE(fseek(log, 0, SEEK_SET) == 0);
  while (fgets(line, sizeof line, log) != NULL) reminders += strstr(line, " s (timeout=1800) for rank 1") != NULL;
  TRUE(rank == 1 || reminders >= 4);
  fclose(log);
}

static void wait_ends(const char* config, double seconds, const char* words) {
  FILE* const log = tmpfile();
  const double begin = now_in_seconds();
  const goss_status status = sum_with_delay(config, NEVER, log);
  TRUE(rank == 1 || now_in_seconds() - begin >= seconds);
  if (rank == 0) EXPECT(GOSS_ERR_TIMEOUT, status), SAYS("rank 1 did not answer"), SAYS(words);
  fclose(log);
}

/* Without a progress thread the call must have finished when it returns, or rank 1 would wait for ever. */
static void late_rank_joins_non_blocking_call(void) {
  static float values[COUNT];
  goss_comm* comm = NULL;
  goss_request* request = NULL;
  OK(goss_comm_create_mpi(MPI_COMM_WORLD, "transport=mpi node=off", &comm));
  for (int i = 0; i < COUNT; ++i) values[i] = 1;
  OK(goss_comm_allreduce(comm, values, values, COUNT, GOSS_FLOAT32, GOSS_SUM, NULL));
  MPI_Barrier(MPI_COMM_WORLD);
  half_seconds_to_arrival = 2L * 5 * MINUTE;
  goss_set_interrupt(rank == 0 ? let_time_pass : NULL);
  if (rank == 1) sleep_until_woken();
  OK(goss_comm_iallreduce(comm, values, values, COUNT, GOSS_FLOAT32, GOSS_SUM, NULL, &request));
  goss_set_interrupt(NULL);
  TRUE(rank == 1 || half_seconds_to_arrival == 0);
  if (rank == 1) OK(goss_wait(&request));
  MPI_Barrier(MPI_COMM_WORLD);
  OK(goss_wait(&request));
  TRUE(values[COUNT - 1] == 4);
  goss_comm_destroy(comm);
}

static void timeout_is(goss_comm* comm, const char* seconds) {
  char value[20];
  OK(goss_comm_config_value(comm, "timeout", value, sizeof value));
  TRUE(strcmp(value, seconds) == 0);
  goss_comm_destroy(comm);
}

int main(int argc, char** argv) {
  MPI_Comm world = MPI_COMM_WORLD;
  goss_bootstrap bootstrap;
  goss_comm* comm = NULL;
  unsetenv("GOSSAMER_TIMEOUT");
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(world, &rank);
  MPI_Comm_size(world, &size);

  OK(goss_comm_create_mpi(world, NULL, &comm));
  timeout_is(comm, "1800");
  bootstrap = goss_mpi_bootstrap(&world);
  OK(goss_comm_create(&bootstrap, NULL, &comm));
  timeout_is(comm, "1800");

  late_rank_is_awaited("");
  late_rank_is_awaited("transport=tcp node=off");
  late_rank_is_awaited("transport=mpi node=off");
  late_rank_joins_non_blocking_call();
  wait_ends("", 30 * MINUTE, "(timeout=1800)");
  wait_ends("timeout=30", 30, "(timeout=30)");
  setenv("GOSSAMER_TIMEOUT", "30", 1);
  wait_ends("", 30, "(timeout=30)");
  return MPI_Finalize();
}
