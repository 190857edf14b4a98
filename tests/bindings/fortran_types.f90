! Every call that takes an array beside a tensor, with arrays of each type: what does not fit the tensor is refused in
! words that name both types, and what does fit is summed, in whatever way a caller passes it. Needs no MPI: one rank.
program fortran_types
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  integer, parameter :: n = 24
  type weights
    real(c_float) :: bias, slope(2)
  end type
  type(goss_comm) :: comm
  type(goss_tensor) :: single, double
  real(c_float), asynchronous :: r4(n), wide(2 * n)
  real(c_double), asynchronous :: r8(n)
  integer(c_int32_t), asynchronous :: i4(n)
  integer(c_int64_t), asynchronous :: i8(n)
  complex(c_float), asynchronous :: c4(n / 2)
  complex(c_double), asynchronous :: c8(n / 2)
  type(weights), asynchronous :: own(n / 3), many(n)
  type(goss_request) :: request

  call accept(goss_comm_create_env("mixing=average", comm))
  call accept(goss_tensor_create(comm, "single", GOSS_FLOAT32, [n], single))
  call accept(goss_tensor_create(comm, "double", GOSS_FLOAT64, [n], double))
  r4 = 1
  wide = 1
  r8 = 1
  i4 = 1
  i8 = 1
  c4 = 1
  c8 = 1
  own = weights(1, [1, 1])

  call every_call(single, r8, "real(8)", "GOSS_FLOAT32")
  call every_call(single, i4, "integer(4)", "GOSS_FLOAT32")
  call every_call(single, i8, "integer(8)", "GOSS_FLOAT32")
  call every_call(single, c8, "complex(8)", "GOSS_FLOAT32")
  call every_call(double, r4, "real(4)", "GOSS_FLOAT64")
  call every_call(double, wide, "real(4)", "GOSS_FLOAT64")
  call every_call(double, i4, "integer(4)", "GOSS_FLOAT64")
  call every_call(double, i8, "integer(8)", "GOSS_FLOAT64")
  call every_call(double, c4, "complex(4)", "GOSS_FLOAT64")
  call every_call(single, r4(:n - 1), "23 values", "24")
  call every_call(single, wide, "has 48", "24 elements")
  call every_call(double, r8(:1), "1 values", "24")
  call refuse(goss_tensor_residual(single, r4(:n - 1)), "23 values", "24")
  call expect(all(r4 == 1) .and. all(r8 == 1) .and. all(i4 == 1) .and. all(i8 == 1), "a refused call has changed its array")

  call every_call(single, r4, "", "")
  call every_call(single, wide(:n), "", "")
  call every_call(single, c4, "", "")
  call every_call(single, own, "", "")
  call every_call(double, r8, "", "")
  call every_call(double, c8, "", "")
  call accept(goss_allreduce(single, wide(n + 1), GOSS_SUM)) ! an element, for the array that it begins
  call accept(goss_allreduce(single, wide(::2), GOSS_SUM))
  call refuse(goss_iallreduce(single, many%bias, GOSS_SUM, request), "section with holes", "goss_allreduce")
  call refuse(goss_iallreduce(single, i4, GOSS_SUM, request), "integer(4)", "GOSS_FLOAT32")
  call refuse(goss_iallreduce(single, c4(2:), GOSS_SUM, request), "22 values", "24")
  call finish(goss_iallreduce(single, own, GOSS_SUM, request))
  call finish(goss_iallreduce(single, wide(n + 1), GOSS_SUM, request))
  call accept(goss_tensor_residual(single, wide(:n)))
  call expect(all(wide(:n) == 0) .and. all(wide(n + 1:) == 1), "a residual")
  call unsized(r4)
  call bounds()
contains
  subroutine bounds()
    real(c_float), allocatable :: cells(:, :)
    real(c_float), pointer :: pointed(:)
    allocate (cells(0:3, -2:3), pointed(5:n + 4))
    cells(:, :) = 1
    pointed = 1
    call accept(goss_allreduce(single, cells, GOSS_SUM))
    call accept(goss_allreduce(single, pointed, GOSS_SUM))
    call goss_allreduce_arrays(comm, cells, pointed)
    call expect(all(lbound(cells) == [0, -2]) .and. lbound(pointed, 1) == 5, "the bounds of an array have changed")
    call finish(goss_iallreduce(single, cells, GOSS_SUM, request))
    call expect(all(lbound(cells) == [0, -2]), "goss_iallreduce has changed the bounds of an array")
  end subroutine

  subroutine every_call(tensor, data, one, other)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), asynchronous, target :: data(..)
    character(*), intent(in) :: one, other
    type(goss_request) :: request
    integer(c_int) :: messages, status
    call judge(goss_allreduce(tensor, data, GOSS_SUM), one, other)
    call judge(goss_broadcast(tensor, data, 0), one, other)
    call judge(goss_mix(tensor, data), one, other)
    call judge(goss_push(tensor, data), one, other)
    call judge(goss_pull(tensor, data, messages), one, other)
    status = goss_iallreduce(tensor, data, GOSS_SUM, request)
    call judge(status, one, other)
    if (status == GOSS_OK) call accept(goss_wait(request))
  end subroutine

  subroutine unsized(data)
    real(c_float), intent(inout), asynchronous :: data(*)
    call finish(goss_iallreduce(single, data, GOSS_SUM, request))
    call accept(goss_allreduce(single, data, GOSS_SUM))
    call refuse(goss_allreduce(double, data, GOSS_SUM), "real(4)", "GOSS_FLOAT64")
  end subroutine

  subroutine finish(status)
    integer(c_int), intent(in) :: status
    call accept(status)
    call accept(goss_wait(request))
  end subroutine

  subroutine judge(status, one, other)
    integer(c_int), intent(in) :: status
    character(*), intent(in) :: one, other
    if (one == "") then
      call accept(status)
    else
      call refuse(status, one, other)
    end if
  end subroutine

  subroutine accept(status)
    integer(c_int), intent(in) :: status
    if (status /= GOSS_OK) call expect(.false., goss_last_error())
  end subroutine

  subroutine refuse(status, one, other)
    integer(c_int), intent(in) :: status
    character(*), intent(in) :: one, other
    call expect(status == GOSS_ERR_ARGUMENT, "not refused: " // one // " for " // other)
    call expect(index(goss_last_error(), one) > 0 .and. index(goss_last_error(), other) > 0, goss_last_error())
  end subroutine

  subroutine expect(condition, words)
    logical, intent(in) :: condition
    character(*), intent(in) :: words
    if (condition) return
    print "(a)", words
    error stop 1
  end subroutine
end program
