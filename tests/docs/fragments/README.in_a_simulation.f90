! The means of two ranks are exact, but for what int8 rounds.
program means
  use mpi_f08
  use gossamer
  use gossamer_mpi
  implicit none
  type(goss_comm) :: comm
  real :: gradient(64, 64), bias(64)
  integer :: rank
  call MPI_Init()
  call MPI_Comm_rank(MPI_COMM_WORLD, rank)
  gradient = rank
  bias = 2 * rank
  EXAMPLE
  if (any(abs(gradient - 0.5) > 0.01) .or. any(bias /= 1)) error stop "wrong mean"
  call goss_comm_destroy(comm)
  call MPI_Finalize()
end program
