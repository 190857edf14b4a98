! Each rank trains on samples of the other rank, too.
program pooled
  use mpi_f08
  use gossamer
  use gossamer_mpi
  implicit none
  integer, parameter :: steps = 100
  type(goss_comm) :: comm
  type(goss_pool) :: pool
  real :: batch(3, 20)
  integer :: step, foreign = 0
  call MPI_Init()
  call goss_or_stop(goss_comm_create(MPI_COMM_WORLD, "", comm))
  EXAMPLE
  if (foreign < 200) error stop "too few samples of the other rank"
  call goss_comm_destroy(comm)
  call MPI_Finalize()
contains
  subroutine simulate(samples)
    real, intent(out) :: samples(:, :)
    samples = goss_comm_rank(comm)
  end subroutine
  subroutine train(samples)
    real, intent(in) :: samples(:, :)
    foreign = foreign + count(nint(samples(3, :)) == 1 - goss_comm_rank(comm))
  end subroutine
end program
