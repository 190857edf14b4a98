  ! Weighted means of lists of arrays. Part of the module `gossamer`, which includes this file.

  recursive integer(c_int) function goss_average(tensors, arrays, mine, all) result(status)
    type(goss_tensor), intent(in) :: tensors(:)
    type(goss_array), intent(in) :: arrays(:)
    type(goss_samples), intent(in), optional :: mine
    type(goss_samples), intent(inout), target, optional :: all
    status = expect_list(tensors, arrays)
    if (status == GOSS_OK) status = c_average(size(tensors, kind=c_int), tensors, addresses_of(arrays), mine, all)
  end function

  ! `all` is a pointer for the same reason as the argument of goss_array.
  recursive integer(c_int) function goss_iaverage(tensors, arrays, request, mine, all) result(status)
    type(goss_tensor), intent(in) :: tensors(:)
    type(goss_array), intent(in) :: arrays(:)
    type(goss_request), intent(out) :: request
    type(goss_samples), intent(in), optional :: mine
    type(goss_samples), pointer, intent(in), optional :: all
    type(goss_samples), pointer :: given
    given => null()
    if (present(all)) given => all
    status = expect_list(tensors, arrays)
    if (status /= GOSS_OK) return
    status = c_iaverage(size(tensors, kind=c_int), tensors, addresses_of(arrays), mine, given, request)
  end function

  recursive function addresses_of(arrays) result(addresses)
    type(goss_array), intent(in) :: arrays(:)
    type(c_ptr) :: addresses(size(arrays))
    addresses = arrays%real_array_with_target_attribute
  end function

  ! Refuses arrays that do not fit their tensors. The other ranks must not wait for this rank, so this rank still makes
  ! the call, with NULL for the first wrong array. That call fails on all ranks, and changes nothing.
  recursive integer(c_int) function expect_list(tensors, arrays) result(status)
    type(goss_tensor), intent(in) :: tensors(:)
    type(goss_array), intent(in) :: arrays(:)
    type(c_ptr), allocatable :: addresses(:) ! An automatic array might take the memory that is_freed looks for.
    character(200) :: words
    integer :: i, flawed
    status = GOSS_OK
    if (size(arrays) /= size(tensors)) then
      write (words, "(a, i0, a, i0, a)") "the list has ", size(arrays), " arrays for ", size(tensors), &
        " tensors: pass one array for each tensor"
      allocate (addresses(size(tensors)))
      addresses(:) = c_null_ptr
      status = c_average(size(tensors, kind=c_int), tensors, addresses)
      status = refuse(words)
      return
    end if
    flawed = first_flawed(arrays)
    do i = 1, size(tensors)
      if (i /= flawed) then
        if (fits(arrays(i), tensors(i))) cycle
      end if
      words = misfit(arrays(i), tensors(i), i == flawed)
      if (words == "" .and. i == flawed) flawed = i + first_flawed(arrays(i + 1:)) ! The tensor has no elements.
      if (words == "") cycle
      allocate (addresses(size(tensors)))
      addresses(:) = addresses_of(arrays)
      addresses(i) = c_null_ptr
      if (c_tensor_count(tensors(i)) == 0) addresses(:) = c_null_ptr ! NULL is no mistake for a tensor without elements.
      status = c_average(size(tensors, kind=c_int), tensors, addresses)
      status = refuse_entry(i, words)
      return
    end do
  end function

  ! The usual case of misfit, without the time that its texts take.
  recursive logical function fits(array, tensor)
    type(goss_array), intent(in) :: array
    type(goss_tensor), intent(in) :: tensor
    fits = array%exists .and. array%contiguous .and. array%count > 0
    if (fits) fits = array%count == c_tensor_count(tensor)
    if (fits) fits = array%dtype == c_tensor_dtype(tensor)
    if (fits) fits = c_tensor_check_shape(tensor, int(array%ndim, c_int), array%dims) == GOSS_OK
  end function

  ! Says why an array does not fit a tensor, or returns "". The library itself refuses a tensor that was never created.
  recursive character(200) function misfit(array, tensor, is_flawed) result(words)
    type(goss_array), intent(in) :: array
    type(goss_tensor), intent(in) :: tensor
    logical, intent(in) :: is_flawed
    character(*), parameter :: kinds(GOSS_FLOAT32:GOSS_FLOAT64) = ["real(4)", "real(8)"]
    words = ""
    if (.not. c_associated(tensor%handle)) return
    if (array%count == 0 .and. c_tensor_count(tensor) == 0) return
    if (is_flawed) then
      words = flaw_of_kept(array)
    else if (array%dtype /= c_tensor_dtype(tensor)) then
      words = "is " // kinds(array%dtype) // ", but its tensor " // trim(dtype_names(c_tensor_dtype(tensor))) // &
              ": list the arrays in the order of their tensors, and register each tensor with the type of its array"
    else if (array%count /= c_tensor_count(tensor)) then
      write (words, "(a, i0, a, i0, a)") "has ", array%count, " values, but its tensor ", c_tensor_count(tensor), &
        ": list the arrays in the order of their tensors, and register each tensor with shape(array)"
    else if (c_tensor_check_shape(tensor, int(array%ndim, c_int), array%dims) /= GOSS_OK) then
      words = "does not fit its tensor: " // goss_last_error()
    end if
  end function
