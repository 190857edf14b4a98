  ! Means and sums of plain arrays, without registration. Part of the module `gossamer`, which includes this file.
  !
  ! goss_allreduce_arrays takes a list of entries, or the arrays themselves. Arguments need no `target`, and cannot move
  ! before the call. A generic name cannot tell type(*) from a list, so the first array has a type.

  recursive subroutine allreduce_list(comm, arrays, op, mine, all, model, status)
    type(goss_comm), intent(in) :: comm
    type(goss_array), intent(in) :: arrays(:)
    integer(c_int), intent(in), optional :: op
    type(goss_samples), intent(in), optional :: mine
    type(goss_samples), intent(inout), optional :: all
    integer, intent(in), optional :: model
    integer(c_int), intent(out), optional :: status
    character(200), allocatable :: flaws(:) ! An automatic array might take the memory that is_freed looks for.
    character(200) :: flaw
    integer :: i
    do i = 1, size(arrays)
      flaw = flaw_of_kept(arrays(i))
      if (flaw /= "") exit
    end do
    allocate (flaws(size(arrays)))
    flaws(:) = ""
    if (i <= size(arrays)) flaws(i) = flaw
    call report(allreduce_entries(comm, arrays, flaws, op, mine, all, model), status)
  end subroutine

  recursive subroutine allreduce_from_float32(comm, a1, a2, a3, a4, a5, a6, a7, a8, a9, a10, a11, a12, a13, a14, &
                                              a15, a16, op, mine, all, model, status)
    real(c_float), intent(inout), target :: a1(..)
    include 'gossamer_arguments.inc'
  end subroutine

  recursive subroutine allreduce_from_float64(comm, a1, a2, a3, a4, a5, a6, a7, a8, a9, a10, a11, a12, a13, a14, &
                                              a15, a16, op, mine, all, model, status)
    real(c_double), intent(inout), target :: a1(..)
    include 'gossamer_arguments.inc'
  end subroutine

  recursive subroutine append(data, arrays, flaws, count)
    type(*), target :: data(..)
    type(goss_array), intent(inout) :: arrays(:)
    character(*), intent(inout) :: flaws(:)
    integer, intent(inout) :: count
    character(10) :: name
    if (.not. c_associated(c_loc(data))) return ! gfortran takes an array that is not allocated for present.
    name = type_of(describe(data))
    count = count + 1
    arrays(count) = entry_of(data, merge(GOSS_FLOAT64, GOSS_FLOAT32, name == "real(8)"))
    arrays(count)%count = count_of(data)
    flaws(count) = flaw_of(arrays(count))
    if (name(:4) /= "real") flaws(count) = "is neither real(4) nor real(8): pass only such arrays, and write op=, " // &
                                           "mine=, all=, model= and status= before the other arguments"
  end subroutine

  ! The other ranks must not wait for a rank whose list has a flaw, so that rank still makes the call, with NULL for its
  ! arrays. That call fails on all ranks, and changes nothing.
  recursive integer(c_int) function allreduce_entries(comm, arrays, flaws, op, mine, all, model) result(status)
    type(goss_comm), intent(in) :: comm
    type(goss_array), intent(in) :: arrays(:)
    character(*), intent(in) :: flaws(:)
    integer(c_int), intent(in), optional :: op
    type(goss_samples), intent(in), optional :: mine
    type(goss_samples), intent(inout), optional :: all
    integer, intent(in), optional :: model
    type(c_array) :: list(size(arrays))
    integer(c_int) :: chosen
    integer :: i, wrong
    interface
      integer(c_int) function c_allreduce_arrays(comm, model, count, arrays, op, mine, all) &
        bind(c, name="goss_allreduce_arrays")
        import
        type(goss_comm), value :: comm
        integer(c_int), value :: model, count, op
        type(c_array) :: arrays(*) ! not intent(in), from which a compiler may conclude that the data stay as they are
        type(goss_samples), intent(in), optional :: mine
        type(goss_samples), intent(inout), optional :: all
      end function
    end interface
    chosen = GOSS_MEAN
    if (present(op)) chosen = op
    wrong = 0
    do i = size(arrays), 1, -1
      list(i) = c_array_of(arrays(i))
      if (flaws(i) /= "") wrong = i
    end do
    if (wrong > 0) list%data = c_null_ptr
    status = c_allreduce_arrays(comm, number_of(model), size(list, kind=c_int), list, chosen, mine, all)
    if (wrong > 0) status = refuse_entry(wrong, flaws(wrong))
  end function

  recursive integer(c_int) function goss_tensors_of_arrays(comm, arrays, tensors, model) result(status)
    type(goss_comm), intent(in) :: comm
    type(goss_array), intent(in) :: arrays(:)
    type(goss_tensor), allocatable, intent(out) :: tensors(:)
    integer, intent(in), optional :: model
    type(c_array) :: list(size(arrays))
    integer :: i
    interface
      integer(c_int) function c_tensors_of_arrays(comm, model, count, arrays, tensors) &
        bind(c, name="goss_tensors_of_arrays")
        import
        type(goss_comm), value :: comm
        integer(c_int), value :: model, count
        type(c_array), intent(in) :: arrays(*)
        type(goss_tensor), intent(inout) :: tensors(*)
      end function
    end interface
    allocate (tensors(size(arrays)))
    do i = 1, size(arrays)
      list(i) = c_array_of(arrays(i))
    end do
    status = c_tensors_of_arrays(comm, number_of(model), size(list, kind=c_int), list, tensors)
  end function

  ! The last index counts the rows, unless it is the only index.
  recursive type(c_array) function c_array_of(array)
    type(goss_array), intent(in) :: array
    c_array_of = c_array(array%real_array_with_target_attribute, array%dtype, 0, 1, array%dims(1))
    if (array%ndim < 2) return
    c_array_of%rows = array%dims(1)
    c_array_of%columns = product(array%dims(2:array%ndim))
  end function

  recursive integer(c_int) function number_of(model)
    integer, intent(in), optional :: model
    number_of = 0
    if (present(model)) number_of = int(model, c_int)
  end function

  ! Like stat= in Fortran's own statements: a program that does not ask for the status stops at an error.
  recursive subroutine report(outcome, status)
    integer(c_int), intent(in) :: outcome
    integer(c_int), intent(out), optional :: status
    if (present(status)) then
      status = outcome
    else
      call goss_or_stop(outcome)
    end if
  end subroutine
