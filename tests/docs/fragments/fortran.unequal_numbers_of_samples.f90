! One sample with the gradient 0 and three samples with the gradient 1 have the mean 0.75.
program average
  use mpi_f08
  use gossamer
  use gossamer_mpi
  EXAMPLE
  if (any(abs(weights_gradient - 0.75) > 0.01) .or. any(abs(bias_gradient - 0.75) > 0.01)) error stop "wrong mean"
  if (everybodys%weight /= 4 .or. everybodys%loss /= 1.5) error stop "wrong number of samples, or wrong loss"
  call goss_comm_destroy(comm)
  call MPI_Finalize()
contains
  subroutine backpropagate(weights, bias, loss, count)
    real, intent(out) :: weights(:, :), loss
    real(8), intent(out) :: bias(:)
    integer, intent(out) :: count
    weights = goss_comm_rank(comm)
    bias = goss_comm_rank(comm)
    loss = 2 * goss_comm_rank(comm)
    count = 1 + 2 * goss_comm_rank(comm)
  end subroutine
end program
