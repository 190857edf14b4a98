#include "report.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "settings.h"

enum { MOST_ROWS = 64 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards what follows */
static Row rows[MOST_ROWS];
static int row_count;
static const char *gpu_library, *hidden_name, *hiding_file;
static pid_t owner;

void add_to_report(const Row* calls) {
  int i = 0;
  pthread_mutex_lock(&mutex);
  owner = getpid();
  while (i < row_count && (rows[i].count != calls->count || rows[i].taken != calls->taken ||
                           strcmp(rows[i].caller, calls->caller) != 0)) {
    ++i;
  }
  if (i == row_count && row_count < MOST_ROWS) {
    rows[row_count++] = *calls;
  } else if (i < row_count) {
    rows[i].calls += calls->calls, rows[i].seconds += calls->seconds;
  }
  pthread_mutex_unlock(&mutex);
}

void report_gpu_library(const char* name) {
  pthread_mutex_lock(&mutex);
  gpu_library = name;
  pthread_mutex_unlock(&mutex);
}

void report_hidden(const char* name, const char* file) {
  pthread_mutex_lock(&mutex);
  owner = getpid();
  hidden_name = name, hiding_file = file;
  pthread_mutex_unlock(&mutex);
}

/* When the program ends, and not in MPI_Finalize: Fortran programs call another one. Children have copies of the rows.
 */
__attribute__((destructor)) static void print(void) {
  if (getenv("GOSSAMER_PMPI_REPORT") == NULL || rank_of_world != 0 || owner != getpid()) return;
  if (hidden_name != NULL) {
    fprintf(stderr,
            "gossamer: %s has its own %s, which hides Gossamer's: Gossamer has seen only the calls that were passed "
            "on. Name Gossamer's library first in LD_PRELOAD, and link no profiler into the program\n",
            hiding_file, hidden_name);
  }
  if (gpu_library != NULL) {
    fprintf(stderr, "gossamer: a rank has loaded %s, so arrays may be on a GPU: sums were left to MPI\n", gpu_library);
  }
  if (row_count == 0) return;
  fprintf(stderr, "gossamer: large all-reduces of floats\n%-32s %12s %8s %9s %10s\n", "caller", "elements", "calls",
          "by", "ms a call");
  for (const Row* row = rows; row < rows + row_count; ++row) {
    fprintf(stderr, "%-32s %12zu %8ld %9s", row->caller, row->count, row->calls, row->taken ? "Gossamer" : "MPI");
    if (row->taken) fprintf(stderr, " %10.3f", 1e3 * row->seconds / (double)row->calls);
    fputc('\n', stderr);
  }
}
