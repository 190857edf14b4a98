#include "checkpoint.h"

#include <errno.h>
#include <mpi.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { LONGEST_PATH = 4096, TAG_OF_SAVED = 1 };

typedef struct Latest {
  int step, ranks;
} Latest;

static void stop(const char* what, const char* why) {
  fprintf(stderr, "surrogate: %s: %s\n", what, why);
  MPI_Abort(MPI_COMM_WORLD, 1);
  abort();
}

static int world_rank(void) {
  int rank;
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  return rank;
}

static int world_size(void) {
  int ranks;
  MPI_Comm_size(MPI_COMM_WORLD, &ranks);
  return ranks;
}

static const char* path_of(const char* folder, int step, int rank) {
  static char path[LONGEST_PATH];
  snprintf(path, sizeof path, "%s/%d.%d", folder, step, rank);
  return path;
}

static FILE* open_or_stop(const char* path, const char* mode) {
  FILE* file = fopen(path, mode);
  if (file == NULL) stop(path, strerror(errno));
  return file;
}

static Latest read_latest(const char* folder) {
  Latest latest = {0, world_size()};
  char path[LONGEST_PATH];
  snprintf(path, sizeof path, "%s/latest", folder);
  FILE* file = fopen(path, "rb");
  if (file == NULL && errno == ENOENT) return latest;
  if (file == NULL) stop(path, strerror(errno));
  checkpoint_read(file, &latest, sizeof latest);
  fclose(file);
  return latest;
}

int checkpoint_latest(const char* folder) {
  Latest latest = {0, 0};
  if (world_rank() == 0) {
    if (mkdir(folder, 0777) != 0 && errno != EEXIST) stop(folder, strerror(errno));
    latest = read_latest(folder);
    if (latest.ranks != world_size()) {
      char why[100];
      snprintf(why, sizeof why, "the checkpoint is of %d ranks: start as many, or name another folder", latest.ranks);
      stop(folder, why);
    }
  }
  MPI_Bcast(&latest.step, 1, MPI_INT, 0, MPI_COMM_WORLD);
  return latest.step;
}

FILE* checkpoint_open(const char* folder, int step, const char* mode) {
  return open_or_stop(path_of(folder, step, world_rank()), mode);
}

void checkpoint_write(FILE* file, const void* data, size_t bytes) {
  if (fwrite(data, 1, bytes, file) != bytes) stop("cannot write the checkpoint", strerror(errno));
}

void checkpoint_read(FILE* file, void* data, size_t bytes) {
  if (fread(data, 1, bytes, file) != bytes) stop("cannot read the checkpoint", "a file is too short");
}

void checkpoint_write_state(FILE* file, const void* state, size_t bytes) {
  checkpoint_write(file, &bytes, sizeof bytes);
  checkpoint_write(file, state, bytes);
}

size_t checkpoint_read_state(FILE* file, void* state, size_t capacity) {
  size_t bytes = 0;
  if (fread(&bytes, sizeof bytes, 1, file) != 1) return 0;
  if (bytes > capacity) stop("checkpoint", "a state is too long");
  checkpoint_read(file, state, bytes);
  return bytes;
}

void checkpoint_publish(const char* folder, const char* name, const void* data, size_t bytes) {
  char draft[LONGEST_PATH], path[LONGEST_PATH];
  snprintf(draft, sizeof draft, "%s/%s.new", folder, name);
  snprintf(path, sizeof path, "%s/%s", folder, name);
  FILE* file = open_or_stop(draft, "wb");
  checkpoint_write(file, data, bytes);
  if (fclose(file) != 0 || rename(draft, path) != 0) stop(path, strerror(errno));
}

void checkpoint_commit(FILE* file, const char* folder, int step) {
  if (fclose(file) != 0) stop("cannot write the checkpoint", strerror(errno));
  if (world_rank() != 0) {
    MPI_Request saved;
    MPI_Isend(NULL, 0, MPI_BYTE, 0, TAG_OF_SAVED, MPI_COMM_WORLD, &saved);
    MPI_Request_free(&saved);
    return;
  }
  const Latest before = read_latest(folder), latest = {step, world_size()};
  for (int rank = 1; rank < latest.ranks; ++rank) {
    MPI_Recv(NULL, 0, MPI_BYTE, rank, TAG_OF_SAVED, MPI_COMM_WORLD, MPI_STATUS_IGNORE);
  }
  checkpoint_publish(folder, "latest", &latest, sizeof latest);
  for (int rank = 0; before.step > 0 && rank < latest.ranks; ++rank) remove(path_of(folder, before.step, rank));
}
