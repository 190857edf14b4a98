/* The table that GOSSAMER_PMPI_REPORT asks for: who sums how much, and by whom. */
#ifndef GOSSAMER_PMPI_REPORT_H
#define GOSSAMER_PMPI_REPORT_H

#include <stddef.h>

/* Large sums of `count` elements that one library or program has called for. */
typedef struct {
  char caller[64];
  size_t count;
  int taken; /* by Gossamer, else by MPI */
  long calls;
  double seconds;
} Row;

/* Adds the calls and the seconds to those of the same caller, count and way. Thread-safe. */
void add_to_report(const Row* calls);

/* Lets the report say that sums were left to MPI because a rank has loaded this library. Thread-safe. */
void report_gpu_library(const char* name);

/* Lets the report say that `file` has a function of this name, which hides this library's function. Thread-safe. */
void report_hidden(const char* name, const char* file);

#endif
