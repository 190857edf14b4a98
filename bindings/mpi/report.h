/* The tables that GOSSAMER_PMPI_REPORT asks for: who sums how much, by whom, and why. A process prints its own rows
 * when it ends. The report sends no message, so it needs neither MPI_Finalize nor the variable on all ranks. */
#ifndef GOSSAMER_PMPI_REPORT_H
#define GOSSAMER_PMPI_REPORT_H

#include <stddef.h>

/* What has become of one MPI_Allreduce. */
typedef struct {
  int is_large;   /* a sum of floats that has the size for Gossamer */
  char why[128];  /* MPI has made it; empty if Gossamer has */
  double seconds; /* that Gossamer took */
} Outcome;

/* Whether a report is asked for. Thread-safe, as are all functions here. */
int is_report_wanted(void);

/* Says that MPI has started in this process. Rank 0 then reports even if it sees no sum. */
void begin_report(void);

/* Adds a call that the code at `caller` has made. `ranks` is the size of the communicator; 0 if that has all ranks. */
void add_to_report(const void* caller, int ranks, size_t count, const Outcome* outcome);

/* Lets the report say that sums were left to MPI because a rank has loaded this library. */
void report_gpu_library(const char* name);

/* Lets the report say that `file` has a function of this name, which hides this library's function. */
void report_hidden(const char* name, const char* file);

#endif
