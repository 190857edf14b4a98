/* What the environment says about the program's sums: docs/preload.md has the variables. */
#ifndef GOSSAMER_PMPI_SETTINGS_H
#define GOSSAMER_PMPI_SETTINGS_H

#include <stddef.h>

/* The same on all ranks, or all sums are left to MPI. */
typedef struct {
  size_t min_bytes; /* from which sums are taken; 0: where it pays */
  char caller[256]; /* takes sums from files with this in their names; empty: from all */
  char codec[256];
} Settings;

extern Settings settings;
extern const char* objection_to_settings; /* why this rank's settings leave all sums to MPI; or NULL */
extern int rank_of_world;

/* To be called once MPI runs. */
void read_settings(void);
/* Whether sums change by the codec. */
int is_lossy(void);

#endif
