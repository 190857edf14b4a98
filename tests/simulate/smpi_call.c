/* smpi_call SPEC CODEC BYTES allreduce|mix
 * Prints the seconds of one call over transport=mpi, until the last rank has returned. For SimGrid's smpirun, whose
 * MPI_Wtime is virtual: see scripts/labs/check_simulator.sh. */
#include <gossamer/gossamer_mpi.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s\n", goss_last_error());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

/* A rank polls before it blocks. Under SMPI polls take no virtual time, but much real time. So most find nothing. */
static int any_with_few_polls(void* channel, int count, void* requests, int block, int* index) {
  static unsigned polls = 0;
  return block || ++polls % 64 == 0 ? goss_mpi_any_(channel, count, requests, block, index) : MPI_SUCCESS;
}

/* Ranks leave a barrier at different times. So all ranks sleep until the same second, which SMPI simulates too. */
static double begin_together(void) {
  double start = MPI_Wtime() + 1;
  struct timespec pause;
  MPI_Allreduce(MPI_IN_PLACE, &start, 1, MPI_DOUBLE, MPI_MAX, MPI_COMM_WORLD);
  const double seconds = start - MPI_Wtime();
  pause.tv_sec = (time_t)seconds;
  pause.tv_nsec = (long)((seconds - (double)pause.tv_sec) * 1e9);
  nanosleep(&pause, NULL);
  return start;
}

int main(int argc, char** argv) {
  MPI_Init(&argc, &argv);
  if (argc != 5) check(goss_refuse("usage: smpi_call SPEC CODEC BYTES allreduce|mix"));
  char config[256];
  snprintf(config, sizeof config, "transport=mpi timeout=1000000 threads=1 topology=%s", argv[1]);
  const size_t count = strtoul(argv[3], NULL, 10) / sizeof(float);
  MPI_Comm world = MPI_COMM_WORLD;
  const goss_bootstrap bootstrap = goss_mpi_bootstrap(&world);
  goss_messages messages = goss_mpi_messages(&world);
  messages.is_simulated = 1;
  messages.any = any_with_few_polls;
  goss_comm* comm = NULL;
  goss_tensor* tensor = NULL;
  check(goss_comm_create_over(&bootstrap, &messages, config, &comm));
  check(goss_tensor_create(comm, "tensor", GOSS_FLOAT32, 1, &count, argv[2], &tensor));
  float* const values = calloc(count, sizeof(float));

  const double start = begin_together();
  check(strcmp(argv[4], "mix") == 0 ? goss_mix(tensor, values) : goss_allreduce(tensor, values, GOSS_MEAN));
  double seconds = MPI_Wtime() - start;
  MPI_Allreduce(MPI_IN_PLACE, &seconds, 1, MPI_DOUBLE, MPI_MAX, world);
  if (bootstrap.rank == 0) printf("%.9f\n", seconds);

  free(values);
  goss_tensor_destroy(tensor);
  goss_comm_destroy(comm);
  return MPI_Finalize();
}
