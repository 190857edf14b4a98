#ifndef GOSSAMER_TESTS_CONFORMANCE_H
#define GOSSAMER_TESTS_CONFORMANCE_H

#include <gossamer/gossamer.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Runs the transports' conformance cases that are made for this number of ranks, over the caller's MPI. The ranks must
 * share a working directory. `as_over_tcp` chooses short pieces. Collective. Prints a failure, and returns the number
 * of cases, or -1 after a failure. */
int run_conformance(const goss_bootstrap* ranks, const goss_messages* messages, int as_over_tcp);
/* Returns whether a message of more than 2 GiB arrives. For two ranks, and otherwise as above. */
int carries_long_message(const goss_bootstrap* ranks, const goss_messages* messages);

#ifdef __cplusplus
}
#endif

#endif
