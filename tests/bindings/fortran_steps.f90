! A founder trains until a newcomer has joined it and made five steps; both print the same sum of all they keep.
program steps
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  type(goss_comm) :: comm
  type(goss_tensor) :: tensor, mean
  type(goss_step) :: step
  real(c_float), target :: model(100, 3) = 0, gradient(100, 3), wide(200, 3) = 0
  real(c_double), target :: loss
  type(goss_samples), target :: samples
  integer(c_int64_t), target :: together = 0
  logical :: is_founder
  integer :: letters

  call get_environment_variable("RANK", length=letters)
  is_founder = letters > 0
  call check(goss_comm_create_env("on_failure=shrink meet=127.0.0.1 patience=5", comm))
  call check(goss_tensor_create(comm, "model", GOSS_FLOAT32, shape(model), tensor))
  call check(goss_tensor_create(comm, "loss", GOSS_FLOAT64, [1], mean))
  call check(goss_comm_keep(comm, "model", model))
  call check(goss_comm_keep(comm, "together", together))
  if (goss_comm_keep(comm, "holes", wide(::2, :)) /= GOSS_ERR_ARGUMENT) error stop "a section is kept"
  call check(goss_allreduce(tensor, wide(::2, :), GOSS_SUM))
  do while (together < 5)
    call check(goss_step_begin(comm, step))
    if (goss_allreduce(tensor, wide(::2, :), GOSS_SUM) /= GOSS_ERR_ARGUMENT) error stop "a section is summed in a step"
    gradient = real(mod(step%batch, 7_c_int64_t) + 1, c_float)
    call check(goss_allreduce(tensor, gradient, GOSS_SUM))
    loss = merge(4, 8, is_founder)
    call check(goss_average([mean], [goss_array(loss)], goss_samples(merge(1, 3, is_founder)), samples))
    call check(goss_step_end(comm))
    if (goss_comm_size(comm) == 1 .and. (loss /= 4 .or. samples%weight /= 1)) error stop "the average of one member"
    if (goss_comm_size(comm) == 2 .and. (loss /= 7 .or. samples%weight /= 4)) error stop "the average of two members"
    model = model / 2 + gradient
    if (goss_comm_size(comm) == 2) together = together + 1
  end do
  print *, step%number, step%size, sum(model)
  call goss_tensor_destroy(tensor)
  call goss_tensor_destroy(mean)
  call goss_comm_destroy(comm)
contains
  subroutine check(status)
    integer(c_int), intent(in) :: status
    if (status == GOSS_OK) return
    print *, goss_last_error()
    error stop
  end subroutine
end program
