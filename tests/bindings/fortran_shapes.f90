! Every call on a tensor, with an array that fits, a larger array and a transposed matrix. Each tensor has a name of its
! own, and the program prints the names of which fortran_check.sh must find one warning. Needs no MPI: one rank.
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
    if (calls(i) /= "average" .and. calls(i) /= "own") call try(trim(calls(i)), "larger", larger, .true.)
  end do
  call try("own", "larger", larger, .false.)
  print "(a)", "warning wanted: shard"
  call goss_comm_destroy(comm)
contains
  subroutine try(call, form, data, is_wrong)
    character(*), intent(in) :: call, form
    real(c_float), intent(inout), target :: data(..)
    logical, intent(in) :: is_wrong
    type(goss_tensor) :: tensor
    type(goss_request) :: request
    integer(c_int) :: messages
    integer :: turn
    if (is_wrong) print "(4a)", "warning wanted: ", call, "_", form
    flush (6)
    if (index(call, "scatter") > 0 .or. index(call, "gather") > 0 .or. call == "own") then
      call goss_or_stop(goss_tensor_create_sharded(comm, call // "_" // form, GOSS_FLOAT32, [4, 6], 6, tensor))
    else
      call goss_or_stop(goss_tensor_create(comm, call // "_" // form, GOSS_FLOAT32, [4, 6], tensor))
    end if
    do turn = 1, 2
      if (call == "allreduce") call goss_or_stop(goss_allreduce(tensor, data, GOSS_SUM))
      if (call == "iallreduce") call goss_or_stop(goss_iallreduce(tensor, data, GOSS_SUM, request))
      if (call == "broadcast") call goss_or_stop(goss_broadcast(tensor, data, 0))
      if (call == "mix") call goss_or_stop(goss_mix(tensor, data))
      if (call == "push") call goss_or_stop(goss_push(tensor, data))
      if (call == "pull") call goss_or_stop(goss_pull(tensor, data, messages))
      if (call == "residual") call goss_or_stop(goss_tensor_residual(tensor, data))
      if (call == "set_residual") call goss_or_stop(goss_tensor_set_residual(tensor, data))
      if (call == "reduce_scatter") call goss_or_stop(goss_reduce_scatter(tensor, data, other, GOSS_SUM))
      if (call == "ireduce_scatter") call goss_or_stop(goss_ireduce_scatter(tensor, data, other, GOSS_SUM, request))
      if (call == "allgather") call goss_or_stop(goss_allgather(tensor, other, data))
      if (call == "iallgather") call goss_or_stop(goss_iallgather(tensor, other, data, request))
      if (call == "own") call goss_or_stop(goss_allgather(tensor, data, other))
      if (call == "average" .and. form == "fitting") call goss_or_stop(goss_average([tensor], [goss_array(fitting)]))
      if (call == "average" .and. form == "flat") call goss_or_stop(goss_average([tensor], [goss_array(flat)]))
      if (call == "average" .and. is_wrong) call goss_or_stop(goss_average([tensor], [goss_array(transposed)]))
      if (call(1:1) == "i") call goss_or_stop(goss_wait(request))
    end do
    call goss_tensor_destroy(tensor)
  end subroutine
end program
