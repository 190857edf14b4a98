! One rank learns 0, the other 2. By gossip both come close to 1.
program gossip
  use mpi_f08
  use gossamer
  use gossamer_mpi
  implicit none
  integer, parameter :: steps = 100
  type(goss_comm) :: comm
  type(goss_tensor) :: tensor
  real :: model(64, 64) = 0
  integer :: step
  call MPI_Init()
  EXAMPLE
  if (any(abs(model - 1) > 0.3)) error stop "the ranks have not learnt from each other"
  call goss_tensor_destroy(tensor)
  call goss_comm_destroy(comm)
  call MPI_Finalize()
contains
  subroutine take_optimiser_step(weights)
    real, intent(inout) :: weights(:, :)
    weights = weights + 0.1 * (2 * goss_comm_rank(comm) - weights)
  end subroutine
end program
