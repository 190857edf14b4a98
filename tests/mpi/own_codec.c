/* Times all-reduces by bf16 and by examples/own_codec/my_bf16.c in turn, with new values for each call. Prints a line
 * for each size: the values, and the seconds of both codecs. scripts/figures/measure.sh starts the program.
 */
#include "race.h"

goss_status register_my_bf16(void);

enum { kMostValues = 1 << 22 };

static float values[kMostValues];

static void race(goss_comm* comm, size_t count) {
  const char* const codecs[2] = {"bf16", "my_bf16:ef=off"};
  goss_tensor* tensors[2];
  double seconds[2][kTurns];
  for (int i = 0; i < 2; ++i)
    check(goss_tensor_create(comm, codecs[i], GOSS_FLOAT32, 1, &count, codecs[i], &tensors[i]));
  for (int call = 0; call < 2 * kTurns; ++call) {
    for (size_t i = 0; i < count; ++i) values[i] = (float)(i % 1009) * (float)(call + goss_comm_rank(comm) + 1);
    const double start = start_together();
    check(goss_allreduce(tensors[call % 2], values, GOSS_MEAN));
    seconds[call % 2][call / 2] = MPI_Wtime() - start;
  }
  for (int i = 0; i < 2; ++i) goss_tensor_destroy(tensors[i]);
  const double built_in = median_of_slowest(seconds[0]), own = median_of_slowest(seconds[1]);
  if (goss_comm_rank(comm) == 0) printf("%zu %g %g\n", count, built_in, own);
}

int main(int argc, char** argv) {
  MPI_Init(&argc, &argv);
  check(register_my_bf16());
  goss_comm* comm = NULL;
  check(goss_comm_create_mpi(MPI_COMM_WORLD, "", &comm));
  for (size_t count = kMostValues / 64; count <= kMostValues; count *= 8) race(comm, count);
  goss_comm_destroy(comm);
  return MPI_Finalize();
}
