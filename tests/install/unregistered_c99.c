/* All-reduces without a tensor, from strict C99. For any number of ranks, with MPI or, with -DUSE_ENV, without. */
#include "../support/c99_check.h"
#include "../support/c99_sums.h"

static void count_end(void* context, goss_status status) {
  if (status == GOSS_OK) ++*(int*)context;
}

int main(int argc, char** argv) {
  static float a[COUNT], b[COUNT];
  goss_comm* comm = NULL;
  goss_request* request = NULL;
  int ended = 0;
#ifdef USE_ENV
  (void)argc, (void)argv;
  OK(goss_comm_create_env("codec=int8", &comm));
#else
  MPI_Init(&argc, &argv);
  OK(goss_comm_create_mpi(MPI_COMM_WORLD, "codec=int8", &comm));
#endif
  rank = goss_comm_rank(comm), size = goss_comm_size(comm);
  fill(a), OK(goss_comm_allreduce(comm, a, b, COUNT, GOSS_FLOAT32, GOSS_SUM, "identity"));
  TRUE(holds_sum(b));
  OK(goss_comm_iallreduce(comm, a, a, COUNT, GOSS_FLOAT32, GOSS_SUM, "identity", &request));
  OK(goss_request_notify(request, count_end, &ended));
  OK(goss_wait(&request));
  TRUE(request == NULL && ended == 1 && same_bits(a, b, sizeof a));
  fill(a), OK(goss_comm_allreduce(comm, a, a, COUNT, GOSS_FLOAT32, GOSS_MEAN, "")); /* int8: one part in 100 */
  for (int i = 0; i < COUNT; ++i) {
    const float exact = (float)(i % 100) + 0.5f * (float)(size - 1);
    TRUE(a[i] > exact - 2 && a[i] < exact + 2);
  }
  REFUSED(goss_comm_allreduce(comm, a, a, COUNT, GOSS_FLOAT32, GOSS_SUM, "zip")), SAYS("zip");
  goss_comm_destroy(comm);
#ifndef USE_ENV
  MPI_Finalize();
#endif
  return 0;
}
