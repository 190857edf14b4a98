/* A flavour is a binary interface of MPI: openmpi, mpich, or abi, which is the standard ABI of MPI 5. Handles of one
 * flavour mean nothing to another, so this library would crash a program of another flavour. */
#ifndef GOSSAMER_PMPI_FLAVOUR_H
#define GOSSAMER_PMPI_FLAVOUR_H

/* Returns 0 if the process has no MPI. Ends the process, and names the right library, if the process has loaded an MPI
 * of another flavour. Comes before any use of a handle. Only the first call checks. Thread-safe. */
int has_own_flavour(void);

#endif
