  ! Means and sums of plain arrays, without registration. Part of the module `gossamer`, which includes this file.
  !
  ! goss_allreduce_arrays takes a list of entries, or the arrays themselves. Outside of steps, arguments need no
  ! `target`, and cannot move before the call. A generic name cannot tell type(*) from a list, so the first array has a
  ! type.

  recursive subroutine allreduce_list(comm, arrays, op, mine, all, model, status, exact)
    type(goss_comm), intent(in) :: comm
    type(goss_array), intent(in) :: arrays(:)
    integer(c_int), intent(in), optional :: op
    type(goss_samples), intent(in), optional :: mine
    type(goss_samples), intent(inout), target, optional :: all
    integer, intent(in), optional :: model
    integer(c_int), intent(out), optional :: status
    integer, intent(in), optional :: exact(:)
    character(200) :: flaw ! An automatic array here might take the memory that is_freed looks for.
    integer :: wrong
    wrong = first_flawed(arrays)
    flaw = ""
    if (wrong > 0) flaw = flaw_of_kept(arrays(wrong))
    call report(allreduce_entries(comm, arrays, wrong, flaw, size(arrays), op, mine, all, model, exact), status)
  end subroutine

  recursive subroutine allreduce_from_float32(comm, a1, a2, a3, a4, a5, a6, a7, a8, a9, a10, a11, a12, a13, a14, &
                                              a15, a16, op, mine, all, model, status, exact)
    real(c_float), intent(inout), target :: a1(..)
    include 'gossamer_arguments.inc'
  end subroutine

  recursive subroutine allreduce_from_float64(comm, a1, a2, a3, a4, a5, a6, a7, a8, a9, a10, a11, a12, a13, a14, &
                                              a15, a16, op, mine, all, model, status, exact)
    real(c_double), intent(inout), target :: a1(..)
    include 'gossamer_arguments.inc'
  end subroutine

  ! Puts an argument at its place in the call, after the place `last`. An array that is not allocated keeps its place,
  ! or the ranks could average different arrays with each other.
  recursive subroutine put(data, place, arrays, last, wrong, flaw)
    type(*), target :: data(..)
    integer, intent(in) :: place
    type(goss_array), intent(inout) :: arrays(:)
    integer, intent(inout) :: last, wrong ! the place of the first array with a flaw, or 0
    character(*), intent(inout) :: flaw
    character(10) :: name
    if (.not. c_associated(c_loc(data))) return ! gfortran takes an array that is not allocated for present.
    arrays(last + 1:place) = goss_array()
    last = place
    name = type_of(describe(data))
    arrays(place) = entry_of(data, merge(GOSS_FLOAT64, GOSS_FLOAT32, name == "real(8)"))
    arrays(place)%count = count_of(data)
    if (wrong > 0 .or. (name(:4) == "real" .and. is_usable(arrays(place)))) return
    wrong = place
    flaw = flaw_of(arrays(place))
    if (name(:4) /= "real") flaw = "is neither real(4) nor real(8): pass only such arrays, and write op=, " // &
                                   "mine=, all=, model=, status= and exact= before the other arguments"
  end subroutine

  ! `wrong` is the place of the first entry with a flaw, or 0. Any other entry without memory is absent.
  !
  ! The other ranks must not wait for a rank whose list has a flaw, so that rank still makes the call, with NULL for its
  ! arrays. That call fails on all ranks, and changes nothing.
  recursive integer(c_int) function allreduce_entries(comm, arrays, wrong, flaw, places, op, mine, all, model, exact) &
    result(status)
    type(goss_comm), intent(in) :: comm
    type(goss_array), intent(in) :: arrays(:)
    integer, intent(in) :: wrong
    character(*), intent(in) :: flaw
    integer, intent(in) :: places ! that `exact` may name, since the last arguments may not be allocated
    integer(c_int), intent(in), optional :: op
    type(goss_samples), intent(in), optional :: mine
    type(goss_samples), intent(inout), target, optional :: all
    integer, intent(in), optional :: model, exact(:)
    type(c_array) :: entries(size(arrays))
    character(200) :: words
    integer(c_int) :: chosen
    integer :: i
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
    call make_entries(arrays, exact, entries)
    do i = 1, size(arrays)
      if (.not. arrays(i)%exists .and. wrong /= i) entries(i)%mode = GOSS_ARRAY_ABSENT
    end do
    words = flaw_of_exact(exact, places)
    if (wrong > 0 .or. words /= "") entries%data = c_null_ptr
    status = c_allreduce_arrays(comm, number_of(model), size(entries, kind=c_int), entries, chosen, mine, all)
    if (status /= GOSS_OK) call name_places_in_error(pack([(i, i=1, size(arrays))], entries%mode /= GOSS_ARRAY_ABSENT))
    if (words /= "") status = refuse(words)
    if (wrong > 0) status = refuse_entry(wrong, flaw)
  end function

  recursive integer(c_int) function goss_tensors_of_arrays(comm, arrays, tensors, model, exact) result(status)
    type(goss_comm), intent(in) :: comm
    type(goss_array), intent(in) :: arrays(:)
    type(goss_tensor), allocatable, intent(out) :: tensors(:)
    integer, intent(in), optional :: model, exact(:)
    type(c_array) :: entries(size(arrays))
    character(200) :: words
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
    call make_entries(arrays, exact, entries)
    status = c_tensors_of_arrays(comm, number_of(model), size(entries, kind=c_int), entries, tensors)
    words = flaw_of_exact(exact, size(arrays))
    if (words /= "") status = refuse(words)
  end function

  recursive integer(c_int) function goss_free_lists(comm, model) result(status)
    type(goss_comm), intent(in) :: comm
    integer, intent(in), optional :: model
    interface
      integer(c_int) function c_free_lists(comm, model) bind(c, name="goss_free_lists")
        import
        type(goss_comm), value :: comm
        integer(c_int), value :: model
      end function
    end interface
    status = c_free_lists(comm, number_of(model))
  end function

  recursive subroutine make_entries(arrays, exact, entries)
    type(goss_array), intent(in) :: arrays(:)
    integer, intent(in), optional :: exact(:)
    type(c_array), intent(out) :: entries(:)
    integer :: i
    do i = 1, size(arrays)
      entries(i) = c_array_of(arrays(i))
      if (.not. present(exact)) cycle
      if (any(exact == i)) entries(i)%mode = GOSS_ARRAY_EXACT
    end do
  end subroutine

  ! Says why `exact` does not fit a call with so many places, or returns "".
  recursive character(200) function flaw_of_exact(exact, places) result(words)
    integer, intent(in), optional :: exact(:)
    integer, intent(in) :: places
    integer :: i
    words = ""
    if (.not. present(exact)) return
    do i = size(exact), 1, -1
      if (exact(i) >= 1 .and. exact(i) <= places) cycle
      write (words, "(a, i0, a, i0)") "exact= names array ", exact(i), ": give places of arrays, from 1 to ", places
    end do
  end function

  ! The last index counts the rows, unless it is the only index.
  recursive type(c_array) function c_array_of(array)
    type(goss_array), intent(in) :: array
    c_array_of = c_array(array%real_array_with_target_attribute, array%dtype, 0, 1, array%dims(1), &
                         GOSS_ARRAY_BY_CODEC, 0)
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
