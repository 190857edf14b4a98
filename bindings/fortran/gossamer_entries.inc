  ! The entries in lists of arrays. Part of the module `gossamer`, which includes this file.

  ! A pointer as the argument makes the compiler refuse expressions, and arrays without `target`, whose changes it would
  ! not expect. Without bind(c) gfortran would pass a copy of a section such as cells%mass, and free that copy at once.
  recursive type(goss_array) function array_of_float32(data) result(array) bind(c, name="")
    real(c_float), pointer, intent(in) :: data(..)
    array = no_array()
    if (associated(data)) array = entry_of(data, GOSS_FLOAT32)
  end function

  recursive type(goss_array) function array_of_float64(data) result(array) bind(c, name="")
    real(c_double), pointer, intent(in) :: data(..)
    array = no_array()
    if (associated(data)) array = entry_of(data, GOSS_FLOAT64)
  end function

  ! The call of a C function keeps gfortran from finding out that goss_array is pure. gfortran would conclude that no
  ! later call knows the array's address, and would go on with the values that the array had before the average.
  recursive type(goss_array) function no_array()
    no_array = goss_array(c_null_ptr, c_tensor_count(goss_tensor()))
  end function

  recursive type(goss_array) function entry_of(data, dtype) result(array)
    type(*), target :: data(..)
    integer(c_int), intent(in) :: dtype
    integer(c_int) :: ndim
    array%real_array_with_target_attribute = c_loc(data)
    array%count = size(data, kind=c_size_t)
    call get_dims(data, value_bytes(dtype), ndim, array%dims)
    array%ndim = int(ndim, c_int16_t)
    array%dtype = dtype
    array%contiguous = is_contiguous(data)
    array%exists = .true.
    if (transfer(c_loc(data), known_to_be_freed) == known_to_be_freed) known_to_be_freed = 0
  end function

  ! Says why no call can use an entry, or returns "".
  recursive character(200) function flaw_of(array) result(words)
    type(goss_array), intent(in) :: array
    if (is_usable(array)) then
      words = ""
    else if (.not. array%exists) then
      words = "has no memory: allocate the array, and then pass it to goss_array"
    else if (array%count < 0) then
      words = "is an array(*), which has no size: pass array(:n)"
    else
      words = "is a section with holes: copy the section into a contiguous array"
    end if
  end function

  recursive logical function is_usable(array)
    type(goss_array), intent(in) :: array
    is_usable = array%exists .and. (array%count == 0 .or. (array%count > 0 .and. array%contiguous))
  end function

  ! The place of the first entry that no call can use, or 0. The program has made the entries, perhaps long ago.
  recursive integer function first_flawed(arrays) result(place)
    type(goss_array), intent(in) :: arrays(:)
    logical :: looks
    looks = is_due(arrays)
    do place = 1, size(arrays)
      associate (array => arrays(place), memory => arrays(place)%real_array_with_target_attribute)
        if (.not. is_usable(array)) return
        if (array%count == 0) cycle
        if (transfer(memory, known_to_be_freed) == known_to_be_freed) return
        if (.not. looks) cycle
        if (is_freed(memory, array%count * value_bytes(array%dtype))) return
      end associate
    end do
    place = 0
  end function

  ! Says what first_flawed has found.
  recursive character(200) function flaw_of_kept(array) result(words)
    type(goss_array), intent(in) :: array
    words = flaw_of(array)
    if (words == "") words = &
      "has been freed since goss_array made its entry. Even an assignment such as x = matmul(a, b) may move an " // &
      "allocatable array: make the list anew for each call"
  end function

  ! Whether memory is certainly free: it is not mapped, or the allocator hands it out again. Fortran cannot follow an
  ! array that moves. Memory that has a new owner looks like any other, so .false. proves nothing.
  recursive logical function is_freed(memory, bytes)
    type(c_ptr), intent(in) :: memory
    integer(c_size_t), intent(in) :: bytes
    ! Between these sizes glibc may or may not give a block a mapping of its own, which ends with the block.
    integer(c_size_t), parameter :: never_mapped = 2**17, always_mapped = 2**25
    integer(c_size_t), parameter :: cached = 1032 ! Up to this size glibc first hands out other blocks that it has kept.
    type :: block
      integer(c_int8_t), allocatable :: bytes(:)
    end type
    type(block), target :: blocks(32)
    integer(c_int8_t), target :: on_the_stack
    integer(c_intptr_t) :: address
    integer :: i, failure
    address = transfer(memory, address)
    is_freed = .false.
    if (bytes >= never_mapped) then
      if (.not. is_mapped(address)) is_freed = is_mapped(transfer(c_loc(on_the_stack), address)) ! if Linux tells at all
    end if
    do i = 1, merge(size(blocks), 1, bytes <= cached) ! More large blocks would make the heap grow and shrink.
      if (is_freed .or. bytes > always_mapped) exit
      allocate (blocks(i)%bytes(bytes), stat=failure)
      if (failure /= 0) exit
      is_freed = abs(transfer(c_loc(blocks(i)%bytes), address) - address) < bytes
    end do
    if (is_freed) known_to_be_freed = address
  end function

  ! A look at the allocator takes as long as a small call. An array that moves does so in the first steps of a training.
  ! So the first calls with a list look, and then ever fewer calls.
  recursive logical function is_due(arrays)
    type(goss_array), intent(in) :: arrays(:)
    integer(c_intptr_t), parameter :: first_calls = 16
    integer(c_intptr_t) :: memory, place, calls
    integer :: i
    memory = 0
    do i = 1, size(arrays)
      memory = ieor(ishftc(memory, 7), transfer(arrays(i)%real_array_with_target_attribute, memory) + arrays(i)%count)
    end do
    place = modulo(memory, size(counted_memory, kind=c_intptr_t))
    calls = merge(calls_of_memory(place) + 1, 1_c_intptr_t, counted_memory(place) == memory)
    counted_memory(place) = memory
    calls_of_memory(place) = calls
    is_due = calls <= first_calls .or. popcnt(calls) == 1
  end function

  recursive logical function is_mapped(address)
    integer(c_intptr_t), intent(in) :: address
    integer(c_int8_t) :: is_resident(1)
    interface
      integer(c_int) function c_mincore(page, bytes, is_resident) bind(c, name="mincore")
        import
        integer(c_intptr_t), value :: page
        integer(c_size_t), value :: bytes
        integer(c_int8_t), intent(out) :: is_resident(*)
      end function
      integer(c_int) function c_getpagesize() bind(c, name="getpagesize")
        import
      end function
    end interface
    is_mapped = c_mincore(address - modulo(address, int(c_getpagesize(), c_intptr_t)), 1_c_size_t, is_resident) == 0
  end function

  recursive integer(c_int) function refuse_entry(number, flaw) result(status)
    integer, intent(in) :: number
    character(*), intent(in) :: flaw
    character(len(flaw) + 40) :: words
    write (words, "(a, i0, 2a)") "array ", number, " of the list ", flaw
    status = refuse(words)
  end function
