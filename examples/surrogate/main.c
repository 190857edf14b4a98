/* A simulation that trains its surrogate in situ, on every second rank. docs/tutorials/simulation.md explains it.
 *
 *   mpirun -n 4 ./surrogate FOLDER STEPS
 *
 * Resumes from the checkpoint in FOLDER if there is one, and writes the trained weights to FOLDER/weights. */
#include <gossamer/gossamer_mpi.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "checkpoint.h"
#include "network.h"
#include "rod.h"

enum { CHECKPOINT_EVERY = 100, MODEL = 0 };

/* What a rank has if it trains. */
typedef struct Trainer {
  Network network;
  goss_comm* comm;
  goss_array gradients[LAYERS];
  double waited_seconds;
} Trainer;

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s: %s\n", goss_status_string(status), goss_last_error());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

static void* allocate(size_t bytes) {
  void* memory = calloc(1, bytes);
  if (memory != NULL) return memory;
  fprintf(stderr, "surrogate: no memory for %zu bytes\n", bytes);
  abort();
}

/* Returns NULL on the ranks that only simulate. Collective over MPI_COMM_WORLD. */
static Trainer* start_trainer(void) {
  int rank;
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm trainers;
  MPI_Comm_split(MPI_COMM_WORLD, rank % 2 == 0 ? 0 : MPI_UNDEFINED, rank, &trainers);
  if (trainers == MPI_COMM_NULL) return NULL;

  Trainer* trainer = allocate(sizeof *trainer);
  check(goss_comm_create_mpi(trainers, "codec=int8", &trainer->comm));
  MPI_Comm_free(&trainers);

  network_start(&trainer->network);
  check(goss_comm_broadcast(trainer->comm, trainer->network.weights, sizeof trainer->network.weights, 0));
  for (int k = 0; k < LAYERS; ++k) {
    float* gradient = trainer->network.gradient + layers[k].offset;
    trainer->gradients[k] = (goss_array){gradient, GOSS_FLOAT32, layers[k].dims[0], layers[k].dims[1]};
  }
  return trainer;
}

static void train(Trainer* trainer, const Rod* rod, int step) {
  network_gradient(&trainer->network, rod);
  const double start = MPI_Wtime();
  const goss_samples mine = {.weight = CELLS};
  check(goss_allreduce_arrays(trainer->comm, MODEL, LAYERS, trainer->gradients, GOSS_MEAN, &mine, NULL));
  trainer->waited_seconds += MPI_Wtime() - start;
  network_update(&trainer->network, step);
}

static void end_trainer(Trainer* trainer) {
  goss_comm_destroy(trainer->comm);
  free(trainer);
}

static void save_tensor(goss_tensor* tensor, FILE* file) {
  size_t bytes = 0;
  check(goss_tensor_save(tensor, NULL, 0, &bytes)); /* asks for the size */
  void* state = allocate(bytes);
  check(goss_tensor_save(tensor, state, bytes, &bytes));
  checkpoint_write(file, &bytes, sizeof bytes);
  checkpoint_write(file, state, bytes);
  free(state);
}

/* A checkpoint may be of a program that has registered its layers by name. Such a state gives its residual. */
static void load_named_layer(goss_comm* comm, int layer, goss_tensor* tensor, const void* state, size_t bytes) {
  static const char* const kNames[LAYERS] = {"input", "hidden", "output"};
  goss_tensor* named = NULL;
  float* residual = allocate(goss_tensor_count(tensor) * sizeof *residual);
  check(goss_tensor_create(comm, kNames[layer], GOSS_FLOAT32, 2, layers[layer].dims, NULL, &named));
  const goss_status status = goss_tensor_load(named, state, bytes);
  if (status == GOSS_ERR_MISMATCH) fputs("surrogate: the checkpoint is of another codec: take that codec\n", stderr);
  check(status);
  check(goss_tensor_residual(named, residual));
  check(goss_tensor_set_residual(tensor, residual));
  goss_tensor_destroy(named);
  free(residual);
}

static void load_tensor(goss_comm* comm, int layer, goss_tensor* tensor, FILE* file) {
  size_t bytes = 0;
  checkpoint_read(file, &bytes, sizeof bytes);
  void* state = allocate(bytes);
  checkpoint_read(file, state, bytes);
  const goss_status status = goss_tensor_load(tensor, state, bytes);
  if (status == GOSS_ERR_MISMATCH) {
    load_named_layer(comm, layer, tensor, state, bytes);
  } else {
    check(status);
  }
  free(state);
}

static void save(const char* folder, int step, const Rod* rod, const Trainer* trainer) {
  FILE* file = checkpoint_open(folder, step, "wb");
  checkpoint_write(file, rod, sizeof *rod);
  if (trainer) {
    checkpoint_write(file, &trainer->network, sizeof trainer->network);
    goss_tensor* tensors[LAYERS];
    check(goss_tensors_of_arrays(trainer->comm, MODEL, LAYERS, trainer->gradients, tensors));
    for (int k = 0; k < LAYERS; ++k) save_tensor(tensors[k], file);
  }
  checkpoint_commit(file, folder, step);
}

static void load(const char* folder, int step, Rod* rod, Trainer* trainer) {
  FILE* file = checkpoint_open(folder, step, "rb");
  checkpoint_read(file, rod, sizeof *rod);
  if (trainer) {
    checkpoint_read(file, &trainer->network, sizeof trainer->network);
    goss_tensor* tensors[LAYERS];
    check(goss_tensors_of_arrays(trainer->comm, MODEL, LAYERS, trainer->gradients, tensors));
    for (int k = 0; k < LAYERS; ++k) load_tensor(trainer->comm, k, tensors[k], file);
  }
  fclose(file);
}

/* The network has predicted each sample before it learnt from it, so this is an error on new data. */
static void report_error(Trainer* trainer, int step) {
  double sums[] = {trainer->network.missed, trainer->network.changed};
  check(goss_comm_allreduce(trainer->comm, sums, sums, 2, GOSS_FLOAT64, GOSS_SUM, "identity"));
  if (goss_comm_rank(trainer->comm) == 0) printf("step %d: error %.1f %%\n", step, 100 * sqrt(sums[0] / sums[1]));
  fflush(stdout);
  trainer->network.missed = trainer->network.changed = 0;
}

static void report_cost(const Trainer* trainer, double seconds) {
  goss_stats stats = {.struct_size = sizeof stats};
  check(goss_comm_stats(trainer->comm, &stats));
  printf("gradients %.1f MB, sent %.1f MB, waited %.2f s of %.2f s\n", 1e-6 * (double)stats.dense_bytes,
         1e-6 * (double)stats.bytes_sent, trainer->waited_seconds, seconds);
}

int main(int argc, char** argv) {
  const int steps = argc == 3 ? atoi(argv[2]) : 0;
  if (steps < 1) {
    fprintf(stderr, "usage: surrogate FOLDER STEPS, with at least 1 step\n");
    return 2;
  }
  const char* folder = argv[1];
  MPI_Init(&argc, &argv);

  Rod rod = {{0}, {0}};
  rod_advance(&rod, 0);
  Trainer* trainer = start_trainer();
  const int reports = trainer && goss_comm_rank(trainer->comm) == 0;
  const int done = checkpoint_latest(folder);
  if (done > 0) load(folder, done, &rod, trainer);
  if (done > 0 && reports) printf("resumed after step %d\n", done);

  const double start = MPI_Wtime();
  for (int step = done + 1; step <= steps; ++step) {
    if (trainer) train(trainer, &rod, step);
    rod_advance(&rod, step);
    if (step % CHECKPOINT_EVERY == 0 || step == steps) {
      if (trainer) report_error(trainer, step);
      save(folder, step, &rod, trainer);
    }
  }

  if (reports) {
    report_cost(trainer, MPI_Wtime() - start);
    checkpoint_publish(folder, "weights", trainer->network.weights, sizeof trainer->network.weights);
  }
  if (trainer) end_trainer(trainer);
  return MPI_Finalize();
}
