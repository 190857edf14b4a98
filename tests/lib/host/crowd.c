/* A rank of a crowd: makes a communicator, registers the 161 tensors of ResNet-50, and averages them. Exits with 1
 * unless every mean is right and the descriptors are few. The number of ranks must be a power of two.
 *
 * usage: crowd CONFIG [one-by-one], on each rank */
#define _POSIX_C_SOURCE 200809L /* NOLINT(bugprone-reserved-identifier) */
#include <dirent.h>
#include <gossamer/gossamer.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum {
  TENSORS = 161,
  SHRINK = 256, /* All ranks together then have as many weights as one ResNet-50, if they are 256. */
  STEPS = 2,
  MOST_FILES = 64 /* of a communicator */
};

static int rank = -1;
static size_t counts[TENSORS];
static int layers = 0;

static void check(goss_status status) {
  if (status == GOSS_OK) return;
  fprintf(stderr, "rank %d: %s\n", rank, goss_last_error());
  exit(1);
}

static int open_files(void) {
  int count = 0;
  DIR* folder = opendir("/proc/self/fd");
  if (folder == NULL) exit(1);
  while (readdir(folder) != NULL) ++count;
  closedir(folder);
  return count;
}

/* Rank 0 prints the time since the last call. */
static void say(const char* what) {
  static double last = 0;
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  const double now = (double)time.tv_sec + 1e-9 * (double)time.tv_nsec;
  if (rank == 0) printf("%6.2f s  %s\n", now - last, what);
  fflush(stdout);
  last = now;
}

static void add_tensor(size_t weights) {
  counts[layers++] = (weights + SHRINK - 1) / SHRINK;
}

/* A convolution has weights, and its batch normalisation has factors and offsets. */
static void add_convolution(size_t in, size_t out, size_t side) {
  add_tensor(in * out * side * side);
  add_tensor(out);
  add_tensor(out);
}

static void lay_out_resnet50(void) {
  static const int blocks[] = {3, 4, 6, 3};
  size_t in = 64;
  add_convolution(3, in, 7);
  for (int stage = 0; stage < 4; ++stage) {
    const size_t width = (size_t)64 << stage;
    for (int block = 0; block < blocks[stage]; ++block) {
      add_convolution(in, width, 1);
      add_convolution(width, width, 3);
      add_convolution(width, 4 * width, 1);
      if (block == 0) add_convolution(in, 4 * width, 1);
      in = 4 * width;
    }
  }
  add_tensor(1000 * in);
  add_tensor(1000);
}

static void register_tensors(goss_comm* comm, goss_tensor** tensors, int one_by_one) {
  char names[TENSORS][32];
  goss_tensor_descriptor all[TENSORS];
  for (int i = 0; i < TENSORS; ++i) {
    snprintf(names[i], sizeof names[i], "layer%d", i);
    all[i] = (goss_tensor_descriptor){sizeof all[i], names[i], GOSS_FLOAT32, 1, &counts[i], NULL};
    if (one_by_one) check(goss_tensor_create(comm, names[i], GOSS_FLOAT32, 1, &counts[i], NULL, &tensors[i]));
  }
  if (!one_by_one) check(goss_tensor_create_all(comm, TENSORS, all, tensors));
}

/* Rank r has this value plus r. Sums of such numbers are exact, and so are their means if the ranks are 2^k. */
static float base_of(int tensor, size_t element, int step) {
  return (float)(((size_t)(7 * tensor + step) + element) % 1000);
}

static void average(goss_tensor* const* tensors, void* const* data, int ranks, int step) {
  for (int i = 0; i < TENSORS; ++i) {
    for (size_t j = 0; j < counts[i]; ++j) ((float*)data[i])[j] = base_of(i, j, step) + (float)rank;
  }
  check(goss_average(TENSORS, tensors, data, NULL, NULL));
  for (int i = 0; i < TENSORS; ++i) {
    for (size_t j = 0; j < counts[i]; ++j) {
      const float mean = ((float*)data[i])[j];
      if (mean == base_of(i, j, step) + (float)(ranks - 1) / 2) continue;
      fprintf(stderr, "rank %d: element %zu of tensor %d is %g in step %d\n", rank, j, i, (double)mean, step);
      exit(1);
    }
  }
}

int main(int argc, char** argv) {
  goss_comm* comm = NULL;
  goss_tensor* tensors[TENSORS];
  void* data[TENSORS];
  const int files_before = open_files();
  lay_out_resnet50();
  say("");
  check(goss_comm_create_env(argc > 1 ? argv[1] : "", &comm));
  rank = goss_comm_rank(comm);
  say("making the communicator");
  register_tensors(comm, tensors, argc > 2);
  for (int i = 0; i < TENSORS; ++i) {
    data[i] = malloc(counts[i] * sizeof(float));
    if (data[i] == NULL) return 1;
  }
  say("registering 161 tensors");
  for (int step = 0; step < STEPS; ++step) {
    average(tensors, data, goss_comm_size(comm), step);
    say("averaging them");
  }
  const int files = open_files() - files_before;
  if (rank == 0 || files > MOST_FILES) printf("rank %d has opened %d files\n", rank, files);
  check(goss_barrier(comm));
  goss_comm_destroy(comm);
  for (int i = 0; i < TENSORS; ++i) free(data[i]);
  say("destroying the communicator");
  return files > MOST_FILES;
}
