/* Gossamer, which is loaded only when the ranks need it: programs that make no large sums, and children that inherit
 * LD_PRELOAD, start as fast as without it. */
#ifndef GOSSAMER_PMPI_LIBRARY_H
#define GOSSAMER_PMPI_LIBRARY_H

#include <gossamer/gossamer.h>

/* The functions of gossamer.h without their goss_. */
typedef struct {
  __typeof__(&goss_comm_create_over) comm_create_over;
  __typeof__(&goss_comm_destroy) comm_destroy;
  __typeof__(&goss_comm_allreduce) comm_allreduce;
  __typeof__(&goss_comm_iallreduce) comm_iallreduce;
  __typeof__(&goss_test) test;
  __typeof__(&goss_last_error) last_error;
} Library;

extern Library gossamer; /* to be used after load_gossamer() */

/* Returns 0, and says why, if it cannot be loaded. */
int load_gossamer(void);

#endif
