! One rank learns 0, the other 2. By outer steps both come close to 1.
program outer_steps
  use mpi_f08
  use gossamer
  use gossamer_mpi
  implicit none
  integer, parameter :: steps = 900
  type(goss_comm) :: comm
  type(goss_tensor) :: tensor
  real :: model(4096) = 0, second_moments(4096) = 1
  integer :: step
  call MPI_Init()
  EXAMPLE
  if (any(abs(model - 1) > 0.3)) error stop "the ranks have not learnt from each other"
  call goss_tensor_destroy(tensor)
  call goss_comm_destroy(comm)
  call MPI_Finalize()
contains
  subroutine take_optimiser_step(weights)
    real, intent(inout) :: weights(:)
    weights = weights + 0.1 * (2 * goss_comm_rank(comm) - weights)
  end subroutine
end program
