/* Times all-reduces and one training step beside the MPI that the program is compiled with. The rivals take
 * turns, and each figure is the median of the slowest rank's times. scripts/figures/small_calls.sh compiles and starts
 * the program.
 *
 *   small_calls [CONFIG [MOST_BYTES]] */
#include <gossamer/gossamer_mpi.h>
#include <stdio.h>
#include <stdlib.h>

enum { kTurns = 41, kMostRivals = 3, kLayers = 6, kArrays = 2 * kLayers, kMostSmallBytes = 1 << 20 };
static const double kSecondsOfATurn = 0.002;

static goss_comm* comm;
static int rank;
static int ranks;

/* The arrays of a measurement lie one after the other in `flat`. */
typedef struct Arrays {
  int number;
  size_t counts[kArrays];
  void* data[kArrays];
  goss_tensor* tensors[kArrays];
  size_t count;
  double* flat;
} Arrays;
typedef void (*Rival)(Arrays*);

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s\n", goss_last_error());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

static void mpi_flat(Arrays* a) {
  MPI_Allreduce(MPI_IN_PLACE, a->flat, (int)a->count, MPI_DOUBLE, MPI_SUM, MPI_COMM_WORLD);
}
static void mpi_each(Arrays* a) {
  for (int i = 0; i < a->number; ++i) {
    MPI_Allreduce(MPI_IN_PLACE, a->data[i], (int)a->counts[i], MPI_DOUBLE, MPI_SUM, MPI_COMM_WORLD);
  }
}
static void with_tensor(Arrays* a) {
  check(goss_allreduce(a->tensors[0], a->flat, GOSS_SUM));
}
static void without_tensor(Arrays* a) {
  check(goss_comm_allreduce(comm, a->flat, a->flat, a->count, GOSS_FLOAT64, GOSS_SUM, NULL));
}
static void average(Arrays* a) {
  const goss_samples mine = {1 + rank, 0};
  goss_samples all;
  check(goss_average(a->number, a->tensors, a->data, &mine, &all));
}

static void open_arrays(Arrays* a) {
  a->count = 0;
  for (int i = 0; i < a->number; ++i) a->count += a->counts[i];
  a->flat = calloc(a->count, sizeof(double));
  if (a->flat == NULL) MPI_Abort(MPI_COMM_WORLD, 1);
  double* next = a->flat;
  for (int i = 0; i < a->number; next += a->counts[i++]) {
    const char name[] = {(char)('a' + i), '\0'};
    a->data[i] = next;
    check(goss_tensor_create(comm, name, GOSS_FLOAT64, 1, &a->counts[i], NULL, &a->tensors[i]));
  }
}

static void close_arrays(Arrays* a) {
  for (int i = 0; i < a->number; ++i) goss_tensor_destroy(a->tensors[i]);
  free(a->flat);
}

/* Checks one result, and leaves zeros, which stay zeros in any number of sums. */
static void verify(Rival rival, Arrays* a) {
  const double wanted = rival == average ? (2.0 * ranks + 1) / 3 : ranks * (ranks + 1) / 2.0;
  for (size_t i = 0; i < a->count; ++i) a->flat[i] = rank + 1;
  rival(a);
  for (size_t i = 0; i < a->count; ++i) {
    const double error = a->flat[i] - wanted;
    if (!(error * error < 1e-20)) check(goss_refuse("a result is wrong"));
    a->flat[i] = 0;
  }
}

/* The first half of the calls is not timed. Those calls wait for the other ranks, and use up the burst that an emulated
 * link allows after a slower rival. */
static double seconds_of(Rival rival, Arrays* a, int calls) {
  for (int i = 0; i < calls; ++i) rival(a);
  const double start = MPI_Wtime();
  for (int i = 0; i < calls; ++i) rival(a);
  double seconds = (MPI_Wtime() - start) / calls;
  MPI_Allreduce(MPI_IN_PLACE, &seconds, 1, MPI_DOUBLE, MPI_MAX, MPI_COMM_WORLD);
  return seconds;
}

static int ascending(const void* a, const void* b) {
  return (*(const double*)a > *(const double*)b) - (*(const double*)a < *(const double*)b);
}

static void race(const Rival* rivals, Arrays* a, double* microseconds) {
  double seconds[kMostRivals][kTurns];
  open_arrays(a);
  for (int i = 0; i < kMostRivals; ++i) verify(rivals[i], a);
  const int least = a->count * sizeof(double) > kMostSmallBytes ? 1 : 10;
  const int calls = least + (int)(kSecondsOfATurn / seconds_of(rivals[0], a, least));
  for (int turn = 0; turn < kTurns; ++turn) {
    for (int i = 0; i < kMostRivals; ++i) seconds[i][turn] = seconds_of(rivals[i], a, calls);
  }
  for (int i = 0; i < kMostRivals; ++i) {
    qsort(seconds[i], kTurns, sizeof(double), ascending);
    microseconds[i] = 1e6 * seconds[i][kTurns / 2];
  }
  close_arrays(a);
}

int main(int argc, char** argv) {
  static const size_t kBytes[] = {8, 64, 256, 1024, 4096, 16384, 32768, 65536, 1 << 18, 1 << 20, 1 << 22, 1 << 24};
  static const size_t kWidths[kLayers + 1] = {16, 64, 64, 64, 64, 64, 1};
  static const Rival kSums[kMostRivals] = {mpi_flat, with_tensor, without_tensor};
  static const Rival kSteps[kMostRivals] = {mpi_each, mpi_flat, average};
  const size_t most_bytes = argc > 2 ? strtoull(argv[2], NULL, 10) : 65536;
  double t[kMostRivals];
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &ranks);
  check(goss_comm_create_mpi(MPI_COMM_WORLD, argc > 1 ? argv[1] : "", &comm));

  if (rank == 0) printf("   bytes   MPI, us   tensor, us  as fast   no tensor, us  as fast\n");
  for (size_t i = 0; i < sizeof kBytes / sizeof *kBytes && kBytes[i] <= most_bytes; ++i) {
    Arrays one = {.number = 1, .counts = {kBytes[i] / sizeof(double)}};
    race(kSums, &one, t);
    if (rank == 0)
      printf("%8zu %9.2f %12.2f %8.2f %15.2f %8.2f\n", kBytes[i], t[0], t[1], t[0] / t[1], t[2], t[0] / t[2]);
  }

  Arrays model = {.number = kArrays};
  for (size_t i = 0; i < kLayers; ++i) {
    model.counts[2 * i] = kWidths[i] * kWidths[i + 1];
    model.counts[2 * i + 1] = kWidths[i + 1];
  }
  race(kSteps, &model, t);
  if (rank == 0) {
    printf("%zu doubles in %d arrays: goss_average %.1f us; MPI array by array %.1f us (%.2f), flat %.1f us (%.2f)\n",
           model.count, kArrays, t[2], t[0], t[0] / t[2], t[1], t[1] / t[2]);
  }
  goss_comm_destroy(comm);
  return MPI_Finalize();
}
