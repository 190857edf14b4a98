#include "report.h"

#include <pthread.h>
#include <search.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "say.h"
#include "settings.h"
#include "symbols.h"

/* A place in the program that calls MPI_Allreduce. Finding its file takes longer than a small sum, so that is done
 * once. */
typedef struct {
  const void* address;
  char file[64];
} Caller;

/* Calls with the same file, communicator size and outcome. Large sums have a row for each number of elements. */
typedef struct {
  int ranks;
  const char* file;
  size_t fewest, most; /* elements */
  long calls;
  Outcome outcome; /* with the seconds of all calls */
} Row;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards what follows */
static void *callers, *rows;                              /* trees of tsearch */
static long lost_calls;                                   /* for which there was no memory */
static const char *gpu_library, *hidden_name, *hiding_file;
static pid_t owner;

static int is_wanted; /* set once */

static void read_variable(void) {
  is_wanted = getenv("GOSSAMER_PMPI_REPORT") != NULL;
}

int is_report_wanted(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, read_variable);
  return is_wanted;
}

static int order_of(uintmax_t left, uintmax_t right) {
  return (left > right) - (left < right);
}

static int compare_callers(const void* left, const void* right) {
  return order_of((uintptr_t)((const Caller*)left)->address, (uintptr_t)((const Caller*)right)->address);
}

/* The order in which the rows are printed. */
static int compare_rows(const void* left, const void* right) {
  const Row *a = left, *b = right;
  int order = a->ranks - b->ranks;
  if (order == 0) order = b->outcome.is_large - a->outcome.is_large;
  if (order == 0) order = strcmp(a->file, b->file);
  if (order == 0 && a->outcome.is_large) order = order_of(a->fewest, b->fewest);
  return order != 0 ? order : strcmp(a->outcome.why, b->outcome.why);
}

/* The tree's entry that equals `entry`, or else a new copy of `entry`. NULL if there is no memory. */
static void* entry_in(void** tree, const void* entry, size_t bytes, int (*compare)(const void*, const void*)) {
  void* const* node = tfind(entry, tree, compare);
  if (node != NULL) return *node;
  void* copy = malloc(bytes);
  if (copy != NULL && tsearch(memcpy(copy, entry, bytes), tree, compare) != NULL) return copy;
  free(copy);
  return NULL;
}

/* The file name of the code at `address`; NULL if there is no memory. file_of() takes the loader's lock, which a thread
 * holds if it sums in a library's constructor. So file_of() runs without the mutex. */
static const char* file_of_caller(const void* address) {
  Caller caller = {address, ""};
  pthread_mutex_lock(&mutex);
  void* const* node = tfind(&caller, &callers, compare_callers);
  const Caller* known = node != NULL ? *node : NULL;
  pthread_mutex_unlock(&mutex);
  if (known != NULL) return known->file;
  snprintf(caller.file, sizeof caller.file, "%s", file_of(address));
  pthread_mutex_lock(&mutex);
  known = entry_in(&callers, &caller, sizeof caller, compare_callers);
  pthread_mutex_unlock(&mutex);
  return known != NULL ? known->file : NULL;
}

void add_to_report(const void* caller, int ranks, size_t count, const Outcome* outcome) {
  Row empty = {ranks, file_of_caller(caller), count, count, 0, *outcome};
  empty.outcome.seconds = 0;
  pthread_mutex_lock(&mutex);
  if (owner == 0) owner = getpid();
  Row* row = empty.file != NULL ? entry_in(&rows, &empty, sizeof empty, compare_rows) : NULL;
  if (row == NULL) {
    ++lost_calls;
  } else {
    if (count < row->fewest) row->fewest = count;
    if (count > row->most) row->most = count;
    ++row->calls;
    row->outcome.seconds += outcome->seconds;
  }
  pthread_mutex_unlock(&mutex);
}

void begin_report(void) {
  pthread_mutex_lock(&mutex);
  if (rank_of_world == 0) owner = getpid();
  pthread_mutex_unlock(&mutex);
}

void report_gpu_library(const char* name) {
  pthread_mutex_lock(&mutex);
  gpu_library = name;
  pthread_mutex_unlock(&mutex);
}

void report_hidden(const char* name, const char* file) {
  pthread_mutex_lock(&mutex);
  hidden_name = name, hiding_file = file;
  pthread_mutex_unlock(&mutex);
}

static FILE* out;           /* to which the report is being printed */
static const Row* last_row; /* that was printed */

static void print_head(const Row* row) {
  fprintf(out, "gossamer: %s", row->outcome.is_large ? "large all-reduces of floats" : "other all-reduces");
  if (row->ranks != 0) fprintf(out, ", on communicators of %d rank%s", row->ranks, row->ranks == 1 ? "" : "s");
  if (rank_of_world != 0) fprintf(out, " that begin with rank %d", rank_of_world);
  fprintf(out, "\n%-32s %12s %8s", "caller", "elements", "calls");
  if (row->outcome.is_large) {
    fprintf(out, " %9s %10s\n", "by", "ms a call");
  } else {
    fputs("  left to MPI because\n", out);
  }
}

static void print_row(const void* node, VISIT visit, int depth) {
  const Row* row = *(const Row* const*)node;
  const Outcome* outcome = &row->outcome;
  char elements[48];
  (void)depth;
  if (visit != postorder && visit != leaf) return;
  if (last_row == NULL || last_row->ranks != row->ranks || last_row->outcome.is_large != outcome->is_large) {
    print_head(row);
  }
  last_row = row;
  if (row->fewest == row->most) {
    snprintf(elements, sizeof elements, "%zu", row->most);
  } else {
    snprintf(elements, sizeof elements, "%zu-%zu", row->fewest, row->most);
  }
  fprintf(out, "%-32s %12s %8ld", row->file, elements, row->calls);
  if (!outcome->is_large) {
    fprintf(out, "  %s\n", outcome->why);
  } else if (outcome->why[0] != '\0') {
    fprintf(out, " %9s  because %s\n", "MPI", outcome->why);
  } else {
    fprintf(out, " %9s %10.3f\n", "Gossamer", 1e3 * outcome->seconds / (double)row->calls);
  }
}

static void print_report(void) {
  if (hidden_name != NULL && rank_of_world == 0) {
    fprintf(out,
            "gossamer: %s has its own %s, which hides Gossamer's: Gossamer has seen only the calls that were passed "
            "on. Name Gossamer's library first in LD_PRELOAD, and link no profiler into the program\n",
            hiding_file, hidden_name);
  }
  if (gpu_library != NULL) {
    fprintf(out, "gossamer: a rank has loaded %s, so arrays may be on a GPU: sums were left to MPI\n", gpu_library);
  }
  twalk(rows, print_row);
  if (lost_calls > 0) {
    fprintf(out, "gossamer: %ld calls are missing in this report, for lack of memory\n", lost_calls);
  } else if (rows == NULL) {
    fputs("gossamer: rank 0 has seen no MPI_Allreduce. Gossamer takes no MPI_Iallreduce and no MPI_Reduce\n", out);
  }
}

/* When the program ends, and not in MPI_Finalize: Fortran programs call another one. Children have copies of the rows.
 * The text leaves in one piece, since other ranks may be printing too. */
__attribute__((destructor)) static void print(void) {
  char* text = NULL;
  size_t bytes = 0;
  if (owner != getpid() || !is_report_wanted()) return;
  pthread_mutex_lock(&mutex);
  out = open_memstream(&text, &bytes);
  if (out != NULL) print_report();
  if (out != NULL && fclose(out) == 0) say("%s", text);
  free(text);
  pthread_mutex_unlock(&mutex);
}
