/* Rewrites a checkpoint of the surrogate whose states are those of tensors named by their layers, as at 2b26062.
 *
 *   mpicc upgrade/upgrade.c checkpoint.c network.c -o upgrade/upgrade -lm $(pkg-config --cflags --libs gossamer)
 *   mpirun -n 4 upgrade/upgrade FOLDER
 *
 * Take the number of ranks and the GOSSAMER_CODEC of the run that has saved. */
#include <gossamer/gossamer_mpi.h>
#include <stdio.h>
#include <string.h>

#include "../checkpoint.h"
#include "../network.h"

enum { LONGEST_STATE = 1 << 20 };

static Rod rod;
static Network network;
static char states[LAYERS][LONGEST_STATE];
static size_t sizes[LAYERS];

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "%s: %s\n", goss_status_string(status), goss_last_error());
  MPI_Abort(MPI_COMM_WORLD, 1);
}

/* Replaces the layer's state by that of `listed`, which gets the layer's residual. */
static void convert(goss_comm* comm, int layer, goss_tensor* listed) {
  static const char* const kNames[LAYERS] = {"input", "hidden", "output"};
  static float residual[WEIGHTS];
  goss_tensor* named = NULL;
  check(goss_tensor_create(comm, kNames[layer], GOSS_FLOAT32, 2, layers[layer].dims, NULL, &named));
  check(goss_tensor_load(named, states[layer], sizes[layer]));
  check(goss_tensor_residual(named, residual));
  check(goss_tensor_set_residual(listed, residual));
  check(goss_tensor_save(listed, states[layer], LONGEST_STATE, &sizes[layer]));
  goss_tensor_destroy(named);
}

static void convert_all(MPI_Comm trainers) {
  goss_comm* comm = NULL;
  goss_array arrays[LAYERS];
  goss_tensor* tensors[LAYERS];
  check(goss_comm_create_mpi(trainers, "codec=int8", &comm));
  for (int k = 0; k < LAYERS; ++k) arrays[k] = (goss_array){NULL, GOSS_FLOAT32, layers[k].dims[0], layers[k].dims[1]};
  check(goss_tensors_of_arrays(comm, 0, LAYERS, arrays, tensors));
  for (int k = 0; k < LAYERS; ++k) convert(comm, k, tensors[k]);
  goss_comm_destroy(comm);
}

static char* append(char* end, const void* data, size_t bytes) {
  return (char*)memcpy(end, data, bytes) + bytes;
}

/* The file is replaced as a whole, and only after all ranks have converted their states. */
static void upgrade(const char* folder, int step, int rank, MPI_Comm trainers) {
  FILE* file = checkpoint_open(folder, step, "rb");
  checkpoint_read(file, &rod, sizeof rod);
  checkpoint_read(file, &network, sizeof network);
  for (int k = 0; k < LAYERS; ++k) sizes[k] = checkpoint_read_state(file, states[k], LONGEST_STATE);
  fclose(file);
  convert_all(trainers);
  MPI_Barrier(trainers);

  static char whole[sizeof rod + sizeof network + sizeof sizes + sizeof states];
  char* end = append(append(whole, &rod, sizeof rod), &network, sizeof network);
  for (int k = 0; k < LAYERS; ++k) end = append(append(end, &sizes[k], sizeof sizes[k]), states[k], sizes[k]);
  char name[32];
  snprintf(name, sizeof name, "%d.%d", step, rank);
  checkpoint_publish(folder, name, whole, (size_t)(end - whole));
}

int main(int argc, char** argv) {
  if (argc != 2) {
    fputs("usage: upgrade FOLDER\n", stderr);
    return 2;
  }
  MPI_Init(&argc, &argv);
  int rank;
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm part;
  MPI_Comm_split(MPI_COMM_WORLD, rank % 2, 0, &part);
  const int step = checkpoint_latest(argv[1]);
  if (step > 0 && rank % 2 == 0) upgrade(argv[1], step, rank, part);
  if (step == 0 && rank == 0) fprintf(stderr, "upgrade: %s has no checkpoint\n", argv[1]);
  MPI_Comm_free(&part);
  MPI_Finalize();
  return step > 0 ? 0 : 1;
}
