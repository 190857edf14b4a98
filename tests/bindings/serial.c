/* A program without MPI, and with -DLIBRARY its stand-ins for MPI's functions, as serial builds of solvers have them.
 * The program ends with 0 if its calls reach the stand-ins. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stddef.h>

int MPI_Init(int* count, char*** words);
int MPI_Allreduce(const double* in, double* out, int count, long type, long op, long comm);

#ifdef LIBRARY
int MPI_Init(int* count, char*** words) {
  return 0;
}

int MPI_Allreduce(const double* in, double* out, int count, long type, long op, long comm) {
  for (int i = 0; i < count; ++i) out[i] = in[i];
  return 0;
}
#else
int main(void) {
  const double in[2] = {3, 4};
  double out[2] = {0, 0};
  int (*of_mpi_4)(const double*, double*, long, long, long, long);
  if (MPI_Init(NULL, NULL) != 0 || MPI_Allreduce(in, out, 1, 0, 0, 0) != 0 || out[0] != 3) return 1;
  /* Programs for several versions of MPI take this function if they find it. */
  *(void**)&of_mpi_4 = dlsym(RTLD_DEFAULT, "MPI_Allreduce_c");
  return of_mpi_4 != NULL && (of_mpi_4(in, out, 2, 0, 0, 0) != 0 || out[1] != 4);
}
#endif
