  ! What the module `gossamer` does to arrays before a C function gets them: it compares their types and shapes with the
  ! tensor's, and copies sections with holes. Part of the module, which includes this file.

  ! Refuses an array that has another type than `dtype`, or fewer values than the tensor. A complex number is two
  ! values. The library refuses an array with more values, or with another shape.
  recursive integer(c_int) function expect(tensor, dtype, data) result(status)
    type(goss_tensor), intent(in) :: tensor
    integer(c_int), intent(in) :: dtype
    type(*), intent(in) :: data(..)
    integer(c_size_t) :: dims(15)
    integer(c_int) :: ndim
    status = GOSS_OK
    if (.not. c_associated(tensor%handle)) return
    status = expect_values(c_tensor_count(tensor), dtype, data, "tensor")
    if (status /= GOSS_OK .or. .not. has_shape(data)) return
    call get_dims(data, value_bytes(dtype), ndim, dims)
    status = c_tensor_check_shape(tensor, ndim, dims)
  end function

  ! Refuses an array of another type, or with less than the `count` values that `owner` has.
  recursive integer(c_int) function expect_values(count, dtype, data, owner) result(status)
    integer(c_size_t), intent(in) :: count
    integer(c_int), intent(in) :: dtype
    type(*), intent(in) :: data(..)
    character(*), intent(in) :: owner
    type(descriptor) :: array
    character(10) :: name
    character(80) :: words
    integer(c_size_t) :: values
    status = GOSS_OK
    array = describe(data)
    name = type_of(array)
    words = ""
    if (name(:3) == "int" .or. index(dtype_names(dtype), trim(name(max(index(name, "("), 1):))) == 0) then
      words = "the array is " // trim(name) // ", but the tensor " // dtype_names(dtype)
    else if (has_shape(data)) then
      values = size(data, kind=c_size_t) * array%element_bytes / value_bytes(dtype)
      if (values < count) write (words, "(a, i0, a, i0)") "the array has ", values, " values, but the " // owner // " ", count
    end if
    if (words /= "") status = refuse(words)
  end function

  ! An element may begin an array, and array(*) has no size.
  recursive logical function has_shape(data)
    type(*), intent(in) :: data(..)
    has_shape = count_of(data) >= 0 .and. rank(data) > 0
  end function

  ! The number of elements, or -1 for array(*). gfortran 11 gives array(*) the size 0, and array(0:-1) the shape -1.
  recursive integer(c_size_t) function count_of(data)
    type(*), intent(in) :: data(..)
    type(descriptor) :: array
    count_of = size(data, kind=c_size_t)
    if (all(shape(data) >= 0)) return
    array = describe(data)
    if (array%dims(2, rank(data)) < 0) count_of = -1
  end function

  ! The row-major dims of an array, in values of `bytes` bytes. Elements of several values make the rows longer.
  recursive subroutine get_dims(data, bytes, ndim, dims)
    type(*), intent(in) :: data(..)
    integer(c_size_t), intent(in) :: bytes
    integer(c_int), intent(out) :: ndim
    integer(c_size_t), intent(out) :: dims(15)
    type(descriptor) :: array
    array = describe(data)
    ndim = int(rank(data), c_int)
    dims = 0
    dims(:ndim) = max(array%dims(2, ndim:1:-1), 0_c_intptr_t)
    if (ndim > 0 .and. mod(array%element_bytes, bytes) == 0) then
      dims(ndim) = dims(ndim) * (array%element_bytes / bytes)
    else
      dims(1) = product(dims(:ndim)) * array%element_bytes / bytes
      ndim = 1
    end if
  end subroutine

  ! Refuses a section with holes within a step, whose end may write to the data again. A broadcast from no rank changes
  ! nothing, and its refusal tells whether a step has begun.
  recursive integer(c_int) function expect_lasting(tensor, data) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in) :: data(..)
    status = GOSS_OK
    if (is_contiguous(data)) return
    if (c_broadcast(tensor, c_null_ptr, -1_c_int) == GOSS_ERR_UNSUPPORTED) status = refuse("the array is " // &
      "a section with holes, of which goss_step_end cannot use a copy: pass a contiguous array")
  end function

  recursive integer(c_int) function refuse_holes(blocking) result(status)
    character(*), intent(in) :: blocking
    status = refuse("the array is a section with holes, of which a call that goes on after its return cannot " // &
      "use a copy: pass a contiguous array, or use " // blocking)
  end function

  ! "" for types that no tensor is mistaken for: bytes, or the caller's own.
  recursive function type_of(array) result(name)
    type(descriptor), intent(in) :: array
    character(10) :: name
    character(10), parameter :: names(6) = ["real(4)   ", "real(8)   ", "integer(4)", "integer(8)", "complex(4)", "complex(8)"]
    type(descriptor) :: known(6)
    logical :: says_nothing(4)
    integer :: i
    known = [describe([0._c_float]), describe([0._c_double]), describe([0_c_int32_t]), describe([0_c_int64_t]), &
             describe([(0._c_float, 0)]), describe([(0._c_double, 0)])]
    says_nothing = [(all(known%more(i) == known(1)%more(i)), i=1, 4)]
    name = ""
    do i = size(names), 1, -1
      if (array%element_bytes /= known(i)%element_bytes) cycle
      if (all(says_nothing .or. array%more == known(i)%more)) name = names(i)
    end do
  end function

  ! The descriptor that a C function gets. Before version 12, gfortran converts that descriptor back after the call,
  ! which changes the bounds of the program's array. So gfortran's own descriptor is saved and restored, by memcpy.
  recursive type(descriptor) function describe(data)
    use, intrinsic :: iso_fortran_env, only: compiler_version
    type(*), intent(in) :: data(..)
    logical, parameter :: changes_bounds = any(index(compiler_version(), "GCC version " // ["9.", "10", "11"]) > 0)
    abstract interface
      subroutine saves(saved, data, bytes)
        import
        integer(c_intptr_t) :: saved(*)
        type(*) :: data(..)
        integer(c_size_t), value :: bytes
      end subroutine
      subroutine restores(data, saved, bytes)
        import
        type(*) :: data(..)
        integer(c_intptr_t) :: saved(*)
        integer(c_size_t), value :: bytes
      end subroutine
    end interface
    interface
      subroutine c_memcpy() bind(c, name="memcpy")
      end subroutine
    end interface
    procedure(describes), pointer :: copy
    procedure(saves), pointer :: save
    procedure(restores), pointer :: restore
    integer(c_intptr_t) :: saved(5 + 3 * 15)
    integer(c_size_t) :: bytes
    type(c_funptr), volatile :: hidden ! Inlined, copy_descriptor would break the rules of aliasing.
    type(c_funptr) :: address
    bytes = (5 + 3 * rank(data)) * c_sizeof(saved(1))
    hidden = c_funloc(copy_descriptor)
    address = hidden
    call c_f_procpointer(address, copy)
    call c_f_procpointer(c_funloc(c_memcpy), save)
    call c_f_procpointer(c_funloc(c_memcpy), restore)
    if (changes_bounds) call save(saved, data, bytes)
    call copy(data, int(rank(data), c_int), describe)
    if (changes_bounds) call restore(data, saved, bytes)
  end function

  recursive subroutine copy_descriptor(from, dimensions, to) bind(c, name="")
    type(descriptor), intent(in) :: from
    integer(c_int), value :: dimensions
    type(descriptor), intent(out) :: to
    to%address = from%address
    to%element_bytes = from%element_bytes
    to%version = from%version
    to%more = from%more
    to%dims(:, :dimensions) = from%dims(:, :dimensions)
    to%dims(2:, dimensions + 1:) = 1
  end subroutine

  ! Where the values of an array are one after the other: its own memory, or a copy of a section with holes. Not by
  ! `contiguous`, for which gfortran copies all arrays that are pointers or of assumed shape.
  recursive type(c_ptr) function values_of(data, holes) result(values)
    type(*), intent(in), target :: data(..)
    type(section), intent(out), target :: holes
    values = c_loc(data)
    if (is_contiguous(data)) return
    holes%array = describe(data)
    allocate (holes%copy(holes%array%element_bytes, size(data, kind=c_size_t)))
    call move(holes, .false.)
    values = c_loc(holes%copy)
  end function

  ! Copies from the section, or back to it, if it has holes.
  recursive subroutine move(holes, back)
    type(section), intent(inout) :: holes
    logical, intent(in) :: back
    integer(c_int8_t), pointer :: elements(:, :)
    integer(c_intptr_t) :: address, bytes, extent, stride, line, rest
    integer :: i
    if (.not. allocated(holes%copy)) return
    bytes = size(holes%copy, 1)
    extent = holes%array%dims(2, 1)
    stride = holes%array%dims(3, 1)
    do line = 0, size(holes%copy, 2, c_intptr_t) / max(extent, 1_c_intptr_t) - 1
      address = transfer(holes%array%address, address) + min(0_c_intptr_t, (extent - 1) * stride)
      rest = line
      do i = 2, size(holes%array%dims, 2)
        address = address + mod(rest, holes%array%dims(2, i)) * holes%array%dims(3, i)
        rest = rest / holes%array%dims(2, i)
      end do
      call c_f_pointer(transfer(address, c_null_ptr), elements, [max(abs(stride), bytes), extent])
      if (stride < 0) elements => elements(:, extent:1:-1)
      if (back) then
        elements(:bytes, :) = holes%copy(:, line * extent + 1:(line + 1) * extent)
      else
        holes%copy(:, line * extent + 1:(line + 1) * extent) = elements(:bytes, :)
      end if
    end do
  end subroutine
