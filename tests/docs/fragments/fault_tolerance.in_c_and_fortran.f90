! Even batches ask for weights of 0, odd ones for 2. Together they teach 1.
program members
  use gossamer
  implicit none
  type(goss_comm) :: comm
  type(goss_step) :: step
  real, target :: model(4096) = 0, gradient(4096)
  EXAMPLE
  if (any(abs(model - 1) > 0.2)) error stop "the members have not learnt from each other"
  call goss_comm_destroy(comm)
contains
  subroutine gradient_of(weights, batch, slope)
    real, intent(in) :: weights(:)
    integer(8), intent(in) :: batch
    real, intent(out) :: slope(:)
    slope = weights - 2 * mod(batch, 2_8)
  end subroutine

  subroutine apply(weights, slope)
    real, intent(inout) :: weights(:)
    real, intent(in) :: slope(:)
    weights = weights - 0.05 * slope
  end subroutine
end program
