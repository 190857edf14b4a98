! Under a period that is always over, each call of goss_mix exchanges, and counts as all steps of the period.
program period
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  type(goss_comm) :: comm
  type(goss_tensor) :: tensor
  real(c_float) :: model(100, 3) = 0
  integer(c_int64_t) :: steps = 0
  integer(c_int) :: due

  call goss_or_stop(goss_comm_create_env("mixing=mean every=30 period=1e-12", comm))
  call goss_or_stop(goss_tensor_create(comm, "model", GOSS_FLOAT32, shape(model), tensor))
  call goss_or_stop(goss_mix_flush(tensor))
  call goss_or_stop(goss_mix(tensor, model))
  do while (steps < 120)
    model = model + real(2 * goss_comm_rank(comm), c_float)
    call goss_or_stop(goss_mix_due(tensor, due))
    if (due == 0) error stop "the period is not over"
    call goss_or_stop(goss_mix(tensor, model))
    call goss_or_stop(goss_mix_steps(tensor, steps))
  end do
  if (steps /= 120 .or. any(nint(model) /= 4 * (goss_comm_size(comm) - 1))) error stop "not the mean of four steps"
  call goss_tensor_destroy(tensor)
  call goss_comm_destroy(comm)
end program
