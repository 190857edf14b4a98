/* A simulation that trains its surrogate in situ, on every second rank. docs/tutorials/simulation.md explains it.
 *
 *   mpirun -n 4 ./surrogate FOLDER STEPS
 *
 * Resumes from FOLDER's checkpoint, and writes the weights to FOLDER/weights. */
#include <gossamer/gossamer_mpi.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "checkpoint.h"
#include "network.h"

enum { DEAL_EVERY = 10, CHECKPOINT_EVERY = 100, POOL_ROWS = 4096, MODEL = 0 };

static const char* folder;
static Rod rod;
static Network network;
static MPI_Comm part;             /* the ranks that train, or those that only simulate */
static goss_comm *all, *trainers; /* NULL on ranks that only simulate */
static goss_array gradients[LAYERS];
static goss_tensor *tensors[LAYERS], *model;
static goss_pool* pool;
static goss_request* broadcast;
static int started, due;          /* This rank has started so many broadcasts, and has made so many deals. */
static float travelling[WEIGHTS]; /* the broadcast's copy of the weights */
static char state[1 << 20];
static double waited_seconds;

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s: %s\n", goss_status_string(status), goss_last_error());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

static void connect_ranks(void) {
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "", &all));
  const int trains = goss_comm_rank(all) % 2 == 0;
  MPI_Comm_split(MPI_COMM_WORLD, trains, 0, &part);
  if (trains) check(goss_comm_create_mpi(part, "codec=int8", &trainers));
  check(goss_pool_create(all, sizeof(Sample), trains ? POOL_ROWS : 0, GOSS_KEEP_UNIFORM, &pool));
  check(goss_tensor_create(all, "model", GOSS_FLOAT32, 1, &(size_t){WEIGHTS}, "identity", &model));
  for (int k = 0; k < LAYERS; ++k) {
    float* gradient = network.gradient + layers[k].offset;
    gradients[k] = (goss_array){gradient, GOSS_FLOAT32, layers[k].dims[0], layers[k].dims[1], GOSS_ARRAY_BY_CODEC};
  }
  if (trains) check(goss_tensors_of_arrays(trainers, MODEL, LAYERS, gradients, tensors));
}

/* The pool replaces half of this rank's new samples. */
static void train(Sample batch[CELLS], int step) {
  if (goss_pool_count(pool) > 0) check(goss_pool_draw(pool, batch, CELLS / 2));
  network_gradient(&network, batch);
  const double start = MPI_Wtime();
  const goss_samples mine = {.weight = CELLS};
  check(goss_allreduce_arrays(trainers, MODEL, LAYERS, gradients, GOSS_MEAN, &mine, NULL));
  waited_seconds += MPI_Wtime() - start;
  network_update(&network, step);
}

/* Ends the last broadcast, and starts the next, until one has started for each deal. Unless a rank `waits`, it leaves
 * a broadcast that has not ended to its next step. */
static void share_model(int waits) {
  for (int done = 1;; ++started) {
    check(waits ? goss_wait(&broadcast) : goss_test(&broadcast, &done));
    if (!done) return;
    if (trainers) memcpy(travelling, network.weights, sizeof travelling);
    if (!trainers) memcpy(network.weights, travelling, sizeof travelling);
    if (started == due) return;
    check(goss_ibroadcast(model, travelling, 0, &broadcast));
  }
}

static void save(int step) {
  FILE* file = checkpoint_open(folder, step, "wb");
  size_t bytes = 0;
  checkpoint_write(file, &rod, sizeof rod);
  if (trainers) {
    checkpoint_write(file, &network, sizeof network);
    for (int k = 0; k < LAYERS; ++k) {
      check(goss_tensor_save(tensors[k], state, sizeof state, &bytes));
      checkpoint_write_state(file, state, bytes);
    }
  }
  check(goss_pool_save(pool, state, sizeof state, &bytes));
  checkpoint_write_state(file, state, bytes);
  checkpoint_commit(file, folder, step);
}

static void load(int step) {
  FILE* file = checkpoint_open(folder, step, "rb");
  checkpoint_read(file, &rod, sizeof rod);
  if (trainers) {
    checkpoint_read(file, &network, sizeof network);
    for (int k = 0; k < LAYERS; ++k) {
      check(goss_tensor_load(tensors[k], state, checkpoint_read_state(file, state, sizeof state)));
    }
  }
  const size_t bytes = checkpoint_read_state(file, state, sizeof state);
  if (bytes > 0) check(goss_pool_load(pool, state, bytes));
  fclose(file);
}

/* Of all predictions since the last call. Samples are predicted before they are learnt, so these are new data. */
static double error_percent(goss_comm* ranks) {
  double sums[] = {network.missed, network.changed};
  check(goss_comm_allreduce(ranks, sums, sums, 2, GOSS_FLOAT64, GOSS_SUM, NULL));
  network.missed = network.changed = 0;
  return 100 * sqrt(sums[0] / sums[1]);
}

static void report_error(int step) {
  const double error = error_percent(trainers);
  if (goss_comm_rank(all) == 0) printf("step %d: error %.1f %%\n", step, error);
  fflush(stdout);
}

/* The job ends when the solver has the last model. The solver tries that model on its last step. */
static void report_solver(void) {
  Sample samples[CELLS];
  share_model(1);
  network.missed = network.changed = 0;
  if (!trainers) network_predict(&network, &rod, samples);
  const double error = error_percent(all);
  if (goss_comm_rank(all) == 0) printf("solver: error %.1f %%\n", error);
}

static void simulate(int first_step, int last_step) {
  check(goss_broadcast(model, network.weights, 0));
  memcpy(travelling, network.weights, sizeof travelling);
  for (int step = first_step; step <= last_step; ++step) {
    Sample samples[CELLS];
    network_predict(&network, &rod, samples);
    for (int cell = step % 8; cell < CELLS; cell += 8) check(goss_pool_add(pool, &samples[cell], 1));
    if (trainers) train(samples, step);
    if (step % DEAL_EVERY == 0) {
      check(goss_pool_deal(pool));
      ++due;
    }
    share_model(0);
    rod_advance(&rod, step, part);
    if (step % CHECKPOINT_EVERY == 0 || step == last_step) {
      if (trainers) report_error(step);
      save(step);
    }
  }
}

int main(int argc, char** argv) {
  const int steps = argc == 3 ? atoi(argv[2]) : 0;
  if (steps < 1) {
    fprintf(stderr, "usage: surrogate FOLDER STEPS, with at least 1 step\n");
    return 2;
  }
  folder = argv[1];
  MPI_Init(&argc, &argv);
  connect_ranks();
  rod_advance(&rod, 0, part);
  network_start(&network);
  const int done = checkpoint_latest(folder);
  if (done > 0) load(done);
  if (done > 0 && goss_comm_rank(all) == 0) printf("resumed after step %d\n", done);

  const double start = MPI_Wtime();
  simulate(done + 1, steps);
  if (goss_comm_size(all) > 1) report_solver();
  if (goss_comm_rank(all) == 0) {
    goss_stats stats = {.struct_size = sizeof stats};
    check(goss_comm_stats(trainers, &stats));
    printf("gradients %.1f MB, sent %.1f MB, waited %.2f s of %.2f s\n", 1e-6 * (double)stats.dense_bytes,
           1e-6 * (double)stats.bytes_sent, waited_seconds, MPI_Wtime() - start);
    checkpoint_publish(folder, "weights", network.weights, sizeof network.weights);
  }
  goss_tensor_destroy(model);
  goss_comm_destroy(trainers);
  goss_comm_destroy(all);
  MPI_Comm_free(&part);
  return MPI_Finalize();
}
