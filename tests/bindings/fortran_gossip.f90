! Gossip under late=1 keeps the sum of the ranks' steps, and goss_mix_mean gives all ranks the mean.
! The ranks share their second moments.
program gossip
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  type(goss_comm) :: comm
  type(goss_tensor) :: tensor
  real(c_double) :: model(100, 3) = 0, moments(100, 3)
  integer :: step

  call goss_or_stop(goss_comm_create_env("late=1", comm))
  call goss_or_stop(goss_tensor_create(comm, "model", GOSS_FLOAT64, shape(model), tensor))
  moments = 2 * goss_comm_rank(comm) + 1
  do step = 1, 5
    model = model + 2 * goss_comm_rank(comm)
    call goss_or_stop(goss_mix(tensor, model))
    call goss_or_stop(goss_mix_moments(tensor, moments))
    if (step == 1 .and. any(nint(model) /= 2 * goss_comm_rank(comm))) error stop "the first round was not late"
  end do
  if (any(abs(moments / goss_comm_size(comm) - 1) > 0.02_c_double)) error stop "not the mean of the moments"
  call goss_or_stop(goss_mix_mean(tensor, model))
  if (any(abs(model - 5 * (goss_comm_size(comm) - 1)) > 1e-12_c_double)) error stop "not the mean of five steps"
  call goss_tensor_destroy(tensor)
  call goss_comm_destroy(comm)
end program
