  ! How tensors are registered. Part of the module `gossamer`, which includes this file.

  ! `dims` are those of the Fortran array, shape(array).
  recursive integer(c_int) function goss_tensor_create(comm, name, dtype, dims, tensor, codec) result(status)
    type(goss_comm), intent(in) :: comm
    character(*), intent(in) :: name
    integer(c_int), intent(in) :: dtype
    integer(c_int32_t), intent(in) :: dims(:)
    type(goss_tensor), intent(out) :: tensor
    character(*), intent(in), optional :: codec
    status = long_tensor_create(comm, name, dtype, int(dims, c_int64_t), tensor, codec)
  end function

  recursive integer(c_int) function long_tensor_create(comm, name, dtype, dims, tensor, codec) result(status)
    type(goss_comm), intent(in) :: comm
    character(*), intent(in) :: name
    integer(c_int), intent(in) :: dtype
    integer(c_int64_t), intent(in) :: dims(:)
    type(goss_tensor), intent(out) :: tensor
    character(*), intent(in), optional :: codec
    character(kind=c_char), allocatable :: spec(:)
    call spell(codec, spec)
    status = c_tensor_create(comm, trim(name) // c_null_char, dtype, size(dims, kind=c_int), &
                             int(dims(size(dims):1:-1), c_size_t), spec, tensor)
  end function

  ! `sides` has two numbers for each array in the vector: shape(matrix), or a vector's size and 1.
  recursive integer(c_int) function goss_tensor_create_packed(comm, name, dtype, sides, tensor, codec) result(status)
    type(goss_comm), intent(in) :: comm
    character(*), intent(in) :: name
    integer(c_int), intent(in) :: dtype
    integer(c_int32_t), intent(in) :: sides(:)
    type(goss_tensor), intent(out) :: tensor
    character(*), intent(in), optional :: codec
    status = long_tensor_create_packed(comm, name, dtype, int(sides, c_int64_t), tensor, codec)
  end function

  recursive integer(c_int) function long_tensor_create_packed(comm, name, dtype, sides, tensor, codec) result(status)
    type(goss_comm), intent(in) :: comm
    character(*), intent(in) :: name
    integer(c_int), intent(in) :: dtype
    integer(c_int64_t), intent(in) :: sides(:)
    type(goss_tensor), intent(out) :: tensor
    character(*), intent(in), optional :: codec
    character(kind=c_char), allocatable :: spec(:)
    integer(c_size_t) :: row_major(size(sides))
    if (mod(size(sides), 2) /= 0) then
      status = refuse("sides has an odd length: pass two sides for each array, and for a vector its size and 1")
      return
    end if
    row_major(1::2) = int(sides(2::2), c_size_t)
    row_major(2::2) = int(sides(1::2), c_size_t)
    call spell(codec, spec)
    status = c_tensor_create_packed(comm, trim(name) // c_null_char, dtype, int(size(sides) / 2, c_int), row_major, &
                                    spec, tensor)
  end function

  ! As many tensors as descriptors, in one agreement of the ranks.
  recursive integer(c_int) function goss_tensor_create_all(comm, descriptors, tensors) result(status)
    type(goss_comm), intent(in) :: comm
    type(goss_tensor_descriptor), intent(in) :: descriptors(:)
    type(goss_tensor), intent(inout) :: tensors(size(descriptors))
    type :: text
      character(kind=c_char), allocatable :: name(:), codec(:)
      integer(c_size_t), allocatable :: dims(:)
    end type
    type(text), target :: texts(size(descriptors))
    type(c_tensor_descriptor) :: all(size(descriptors))
    integer :: i
    do i = 1, size(descriptors)
      call spell(descriptors(i)%name, texts(i)%name)
      call spell(descriptors(i)%codec, texts(i)%codec)
      allocate (texts(i)%dims(size(descriptors(i)%dims)))
      texts(i)%dims(:) = int(descriptors(i)%dims(size(descriptors(i)%dims):1:-1), c_size_t)
      all(i) = c_tensor_descriptor(c_sizeof(all(i)), c_loc(texts(i)%name), descriptors(i)%dtype, &
                                   size(texts(i)%dims, kind=c_int), c_loc(texts(i)%dims), c_loc(texts(i)%codec))
    end do
    status = c_tensor_create_all(comm, size(all, kind=c_int), all, tensors)
  end function

  recursive integer(c_int) function goss_tensor_set_priority(tensor, priority) result(status)
    type(goss_tensor), intent(in) :: tensor
    integer(c_int), intent(in) :: priority
    status = c_tensor_set_priority(tensor, priority)
  end function
