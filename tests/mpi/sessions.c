/* A program with a session and without MPI_Init:  mpirun -n 3 sessions WHEN CONFIGURATION
 *
 * WHEN says when the program destroys its communicators: `before` or `after` MPI_Session_finalize, or `never`. */
#include "tests/support/c99_check.h"

/* The program frees the MPI communicator at once, and that communicator has the ranks in reverse order. */
static goss_comm* comm_of(MPI_Comm all, int colour, const char* config) {
  MPI_Comm part;
  goss_comm* comm = NULL;
  MPI_Comm_split(all, colour, -rank, &part);
  OK(goss_comm_create_mpi(part, config, &comm));
  MPI_Comm_free(&part);
  return comm;
}

static double sum_of_ranks(goss_comm* comm) {
  double sum = rank;
  OK(goss_comm_allreduce(comm, &sum, &sum, 1, GOSS_FLOAT64, GOSS_SUM, NULL));
  return sum;
}

int main(int argc, char** argv) {
  MPI_Session session;
  MPI_Group group;
  MPI_Comm all;
  if (argc != 3) return 2;
  MPI_Session_init(MPI_INFO_NULL, MPI_ERRORS_ARE_FATAL, &session);
  MPI_Group_from_session_pset(session, "mpi://WORLD", &group);
  MPI_Comm_create_from_group(group, "all", MPI_INFO_NULL, MPI_ERRORS_ARE_FATAL, &all);
  MPI_Group_free(&group);
  MPI_Comm_rank(all, &rank);
  MPI_Comm_size(all, &size);
  goss_comm* const whole = comm_of(all, 0, argv[2]);
  goss_comm* const part = comm_of(all, rank == 0, argv[2]);
  TRUE(goss_comm_rank(whole) == size - 1 - rank);
  TRUE(2 * sum_of_ranks(whole) == size * (size - 1));
  TRUE(2 * sum_of_ranks(part) == (rank == 0 ? 0 : size * (size - 1)));
  if (strcmp(argv[1], "before") == 0) goss_comm_destroy(part), goss_comm_destroy(whole);
  MPI_Comm_free(&all);
  MPI_Session_finalize(&session);
  if (strcmp(argv[1], "after") == 0) goss_comm_destroy(part), goss_comm_destroy(whole);
  return 0;
}
