! Every call on a tensor takes an array that fits, and refuses a larger array and a transposed matrix. Needs no MPI: one
! rank.
program fortran_shapes
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  character(*), parameter :: calls(*) = [character(15) :: "allreduce", "iallreduce", "broadcast", "mix", "push", &
    "pull", "residual", "set_residual", "reduce_scatter", "ireduce_scatter", "allgather", "iallgather", "own", &
    "average"]
  type(goss_comm) :: comm
  real(c_float), target :: fitting(4, 6) = 1, flat(24) = 1, transposed(6, 4) = 1, larger(4, 7) = 1, other(4, 6) = 1
  integer :: i
  call goss_or_stop(goss_comm_create_env("mixing=average", comm))
  do i = 1, size(calls)
    call try(trim(calls(i)), "fitting", fitting, .false.)
    call try(trim(calls(i)), "flat", flat, .false.)
    call try(trim(calls(i)), "transposed", transposed, .true.)
    call try(trim(calls(i)), "larger", larger, .true.)
  end do
  call goss_comm_destroy(comm)
contains
  subroutine try(call, form, data, is_wrong)
    character(*), intent(in) :: call, form
    real(c_float), intent(inout), target :: data(..)
    logical, intent(in) :: is_wrong
    type(goss_tensor) :: tensor
    type(goss_request) :: request
    integer(c_int) :: messages, status
    integer :: turn
    if (index(call, "scatter") > 0 .or. index(call, "gather") > 0 .or. call == "own") then
      call goss_or_stop(goss_tensor_create_sharded(comm, call // "_" // form, GOSS_FLOAT32, [4, 6], 6, tensor))
    else
      call goss_or_stop(goss_tensor_create(comm, call // "_" // form, GOSS_FLOAT32, [4, 6], tensor))
    end if
    do turn = 1, 2
      if (call == "allreduce") status = goss_allreduce(tensor, data, GOSS_SUM)
      if (call == "iallreduce") status = goss_iallreduce(tensor, data, GOSS_SUM, request)
      if (call == "broadcast") status = goss_broadcast(tensor, data, 0)
      if (call == "mix") status = goss_mix(tensor, data)
      if (call == "push") status = goss_push(tensor, data)
      if (call == "pull") status = goss_pull(tensor, data, messages)
      if (call == "residual") status = goss_tensor_residual(tensor, data)
      if (call == "set_residual") status = goss_tensor_set_residual(tensor, data)
      if (call == "reduce_scatter") status = goss_reduce_scatter(tensor, data, other, GOSS_SUM)
      if (call == "ireduce_scatter") status = goss_ireduce_scatter(tensor, data, other, GOSS_SUM, request)
      if (call == "allgather") status = goss_allgather(tensor, other, data)
      if (call == "iallgather") status = goss_iallgather(tensor, other, data, request)
      if (call == "own") status = goss_allgather(tensor, data, other)
      if (call == "average" .and. form == "fitting") status = goss_average([tensor], [goss_array(fitting)])
      if (call == "average" .and. form == "flat") status = goss_average([tensor], [goss_array(flat)])
      if (call == "average" .and. form == "transposed") status = goss_average([tensor], [goss_array(transposed)])
      if (call == "average" .and. form == "larger") status = goss_average([tensor], [goss_array(larger)])
      if (status /= merge(GOSS_ERR_ARGUMENT, GOSS_OK, is_wrong)) error stop "a wrong status of " // call // ", " // form
      if (call(1:1) == "i" .and. .not. is_wrong) call goss_or_stop(goss_wait(request))
    end do
    call goss_tensor_destroy(tensor)
  end subroutine
end program
