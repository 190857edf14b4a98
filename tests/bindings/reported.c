/* reported CASE: all-reduces on three ranks, for report_check.sh. The cases are in the table at the end. With
 * -DFORTRAN_LIBRARY this file is the Fortran library of an MPI that calls the names with P. */
#include <mpi.h>
#include <string.h>

void mpi_allreduce_(void* in, void* out, void* count, void* type, void* op, void* comm, void* error);

#ifdef FORTRAN_LIBRARY
void mpi_allreduce_(void* in, void* out, void* count, void* type, void* op, void* comm, void* error) {
#if MPI_VERSION >= 4
  if (*(int*)count % 2 == 1) {
    *(int*)error = PMPI_Allreduce_c(in, out, *(int*)count, *(MPI_Datatype*)type, *(MPI_Op*)op, *(MPI_Comm*)comm);
    return;
  }
#endif
  *(int*)error = PMPI_Allreduce(in, out, *(int*)count, *(MPI_Datatype*)type, *(MPI_Op*)op, *(MPI_Comm*)comm);
}
#else
static double values[200000];
static int rank;

static void sum(int count, MPI_Datatype type, MPI_Comm comm) {
  MPI_Allreduce(MPI_IN_PLACE, values, count, type, MPI_SUM, comm);
}

static void sizes(void) {
  for (int i = 0; i < 100; ++i) sum(1100 + i, MPI_DOUBLE, MPI_COMM_WORLD);
  for (int i = 0; i < 12; ++i) sum(200000, MPI_DOUBLE, MPI_COMM_WORLD);
}

static void kinds(void) {
  sum(50000, MPI_C_DOUBLE_COMPLEX, MPI_COMM_WORLD);
  sum(7, MPI_INT, MPI_COMM_WORLD);
  sum(0, MPI_DOUBLE, MPI_COMM_WORLD);
  for (int count = 3; count <= 5; ++count) sum(count, MPI_DOUBLE, MPI_COMM_WORLD);
  MPI_Allreduce(MPI_IN_PLACE, values, 9, MPI_DOUBLE, MPI_MAX, MPI_COMM_WORLD);
  sum(2000, MPI_DOUBLE, MPI_COMM_WORLD);
}

static void groups(void) {
  MPI_Comm parts, backwards;
  MPI_Comm_split(MPI_COMM_WORLD, rank > 0, rank, &parts);
  MPI_Comm_split(MPI_COMM_WORLD, 0, -rank, &backwards);
  sum(3000, MPI_DOUBLE, parts);
  sum(4000, MPI_DOUBLE, backwards);
}

static void fortran(void) {
  static double ones[2001];
  MPI_Datatype type = MPI_DOUBLE;
  MPI_Op op = MPI_SUM;
  MPI_Comm comm = MPI_COMM_WORLD;
  for (int count = 2000; count <= 2001; ++count) {
    int error = -1;
    ones[count - 1] = 1;
    mpi_allreduce_(ones, values, &count, &type, &op, &comm, &error);
    if (error != MPI_SUCCESS || values[count - 1] != 3) MPI_Abort(comm, 1);
  }
  PMPI_Allreduce(ones, values, 1999, type, op, comm); /* is meant for MPI itself */
}

int main(int argc, char** argv) {
  static const struct {
    const char* name;
    void (*run)(void);
  } kCases[] = {{"sizes", sizes}, {"kinds", kinds}, {"groups", groups}, {"fortran", fortran}};
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  for (size_t i = 0; i < sizeof kCases / sizeof *kCases; ++i) {
    if (strcmp(kCases[i].name, argv[1]) == 0) kCases[i].run();
  }
  return MPI_Finalize();
}
#endif
