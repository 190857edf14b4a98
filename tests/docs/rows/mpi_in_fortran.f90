! The sums by MPI and by Gossamer must be the same, although the communicator has a codec.
program sums
  use mpi_f08
  use gossamer
  use gossamer_mpi
  type(goss_comm) :: comm
  real :: x(5000), by_mpi(5000)
  integer :: rank, status, i
  call MPI_Init()
  call MPI_Comm_rank(MPI_COMM_WORLD, rank)
  if (goss_comm_create(MPI_COMM_WORLD, "codec=int8", comm) /= GOSS_OK) error stop "no communicator"
  x = [(rank + i, i=1, size(x))]
  YOU_HAVE
  by_mpi = x
  x = [(rank + i, i=1, size(x))]
  YOU_WRITE
  if (status /= GOSS_OK .or. any(x /= by_mpi) .or. any(x /= [(1 + 2 * i, i=1, size(x))])) error stop "wrong sums"
  call goss_comm_destroy(comm)
  call MPI_Finalize()
end program
