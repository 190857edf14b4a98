! Prints which MPI runs this program, and the sum of a 1 from each rank.
program which_mpi
  implicit none
  include 'mpif.h'
  character(MPI_MAX_LIBRARY_VERSION_STRING) :: version
  real :: ones(1000) = 1
  integer :: rank, length, error
  call MPI_Init(error)
  call MPI_Comm_rank(MPI_COMM_WORLD, rank, error)
  call MPI_Allreduce(MPI_IN_PLACE, ones, size(ones), MPI_REAL, MPI_SUM, MPI_COMM_WORLD, error)
  call MPI_Get_library_version(version, length, error)
  if (rank == 0) print "(a, /, f4.1)", version(:min(length, 40)), ones(1000)
  call MPI_Finalize(error)
end program
