/* The sum of the normal equations has all digits of a double, although the codec has 8 bits. */
#include <gossamer/gossamer_mpi.h>

int main(int argc, char** argv) {
  static float gradient[64 * 100];
  static double normal[32 * 32];
  goss_comm* comm = NULL;
  goss_samples mine = {1, 0}, all = {0, 0};
  MPI_Init(&argc, &argv);
  int error = goss_comm_create_mpi(MPI_COMM_WORLD, "codec=int8 node=off", &comm);
  if (error) return 1;
  for (int i = 0; i < 32 * 32; ++i) normal[i] = 1.0 / (i + 1);
  EXAMPLE
  for (int i = 0; i < 32 * 32; ++i) error |= normal[i] != 2.0 / (i + 1);
  goss_comm_destroy(comm);
  MPI_Finalize();
  return error;
}
