/* GPUs of AMD and Intel. A GPU-aware MPI takes their memory, which Gossamer cannot tell from the host's memory. */
#ifndef GOSSAMER_PMPI_GPUS_H
#define GOSSAMER_PMPI_GPUS_H

/* A number above 0 for a library of such GPUs that the process has loaded; or 0. */
int loaded_gpu_library(void);

/* The name of the library with this number. */
const char* name_of_gpu_library(int number);

/* Whether the host has a device that may be such a GPU. */
int has_gpu_device(void);

#endif
