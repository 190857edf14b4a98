#ifndef GOSSAMER_TESTS_CONFORMANCE_H
#define GOSSAMER_TESTS_CONFORMANCE_H

#include <gossamer/gossamer.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Runs the transports' conformance cases that are made for this number of ranks, over the caller's MPI. The ranks must
 * see the same /tmp. Collective. Prints a failure, and returns the number of cases, or -1 after a failure. */
int run_conformance(const goss_bootstrap* ranks, const goss_messages* messages);

#ifdef __cplusplus
}
#endif

#endif
