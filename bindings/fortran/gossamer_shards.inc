  ! Sharded tensors. Part of the module `gossamer`, which includes this file.

  ! `dims` are those of the whole Fortran array. This rank owns `columns` indices of its last dimension.
  recursive integer(c_int) function goss_tensor_create_sharded(comm, name, dtype, dims, columns, tensor, codec) &
    result(status)
    type(goss_comm), intent(in) :: comm
    character(*), intent(in) :: name
    integer(c_int), intent(in) :: dtype
    integer(c_int32_t), intent(in) :: dims(:), columns
    type(goss_tensor), intent(out) :: tensor
    character(*), intent(in), optional :: codec
    status = long_tensor_create_sharded(comm, name, dtype, int(dims, c_int64_t), int(columns, c_int64_t), tensor, codec)
  end function

  recursive integer(c_int) function long_tensor_create_sharded(comm, name, dtype, dims, columns, tensor, codec) &
    result(status)
    type(goss_comm), intent(in) :: comm
    character(*), intent(in) :: name
    integer(c_int), intent(in) :: dtype
    integer(c_int64_t), intent(in) :: dims(:), columns
    type(goss_tensor), intent(out) :: tensor
    character(*), intent(in), optional :: codec
    character(kind=c_char), allocatable :: spec(:)
    call spell(codec, spec)
    status = c_tensor_create_sharded(comm, trim(name) // c_null_char, dtype, size(dims, kind=c_int), &
                                     int(dims(size(dims):1:-1), c_size_t), int(columns, c_size_t), spec, tensor)
  end function

  recursive integer(c_int) function goss_reduce_scatter(tensor, data, shard, op, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), target :: data(..)
    type(*), intent(inout), target :: shard(..)
    integer(c_int), intent(in) :: op
    integer(c_int32_t), intent(in), optional :: stride
    status = long_reduce_scatter(tensor, data, shard, op, stride_of(stride))
  end function

  recursive integer(c_int) function long_reduce_scatter(tensor, data, shard, op, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), target :: data(..)
    type(*), intent(inout), target :: shard(..)
    integer(c_int), intent(in) :: op
    integer(c_int64_t), intent(in) :: stride
    type(section) :: holes, holes_of_shard
    status = expect_shards(tensor, data, shard, stride)
    if (status /= GOSS_OK) return
    status = c_reduce_scatter(tensor, values_of(data, holes), stride, values_of(shard, holes_of_shard), op)
    call move(holes_of_shard, back=.true.)
  end function

  recursive integer(c_int) function goss_ireduce_scatter(tensor, data, shard, op, request, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), asynchronous, target :: data(..)
    type(*), intent(inout), asynchronous, target :: shard(..)
    integer(c_int), intent(in) :: op
    type(goss_request), intent(out) :: request
    integer(c_int32_t), intent(in), optional :: stride
    status = long_ireduce_scatter(tensor, data, shard, op, request, stride_of(stride))
  end function

  recursive integer(c_int) function long_ireduce_scatter(tensor, data, shard, op, request, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), asynchronous, target :: data(..)
    type(*), intent(inout), asynchronous, target :: shard(..)
    integer(c_int), intent(in) :: op
    type(goss_request), intent(out) :: request
    integer(c_int64_t), intent(in) :: stride
    status = expect_shards(tensor, data, shard, stride)
    if (.not. (is_contiguous(data) .and. is_contiguous(shard))) status = refuse_holes("goss_reduce_scatter")
    if (status == GOSS_OK) status = c_ireduce_scatter(tensor, c_loc(data), stride, c_loc(shard), op, request)
  end function

  recursive integer(c_int) function goss_allgather(tensor, shard, data, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), target :: shard(..)
    type(*), intent(inout), target :: data(..)
    integer(c_int32_t), intent(in), optional :: stride
    status = long_allgather(tensor, shard, data, stride_of(stride))
  end function

  recursive integer(c_int) function long_allgather(tensor, shard, data, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), target :: shard(..)
    type(*), intent(inout), target :: data(..)
    integer(c_int64_t), intent(in) :: stride
    type(section) :: holes, holes_of_shard
    status = expect_shards(tensor, data, shard, stride)
    if (status /= GOSS_OK) return
    status = c_allgather(tensor, values_of(shard, holes_of_shard), values_of(data, holes), stride)
    call move(holes, back=.true.)
  end function

  recursive integer(c_int) function goss_iallgather(tensor, shard, data, request, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), asynchronous, target :: shard(..)
    type(*), intent(inout), asynchronous, target :: data(..)
    type(goss_request), intent(out) :: request
    integer(c_int32_t), intent(in), optional :: stride
    status = long_iallgather(tensor, shard, data, request, stride_of(stride))
  end function

  recursive integer(c_int) function long_iallgather(tensor, shard, data, request, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in), asynchronous, target :: shard(..)
    type(*), intent(inout), asynchronous, target :: data(..)
    type(goss_request), intent(out) :: request
    integer(c_int64_t), intent(in) :: stride
    status = expect_shards(tensor, data, shard, stride)
    if (.not. (is_contiguous(data) .and. is_contiguous(shard))) status = refuse_holes("goss_allgather")
    if (status == GOSS_OK) status = c_iallgather(tensor, c_loc(shard), c_loc(data), stride, request)
  end function

  recursive integer(c_int64_t) function stride_of(stride)
    integer(c_int32_t), intent(in), optional :: stride
    stride_of = 0
    if (present(stride)) stride_of = stride
  end function

  ! Refuses arrays of another type or shape than the tensor and its shard.
  recursive integer(c_int) function expect_shards(tensor, data, shard, stride) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in) :: data(..), shard(..)
    integer(c_size_t), intent(in) :: stride
    integer(c_size_t) :: offset, count, extent
    integer(c_int) :: rank
    status = c_tensor_shard(tensor, GOSS_THIS_RANK, offset, count)
    if (status == GOSS_OK) status = expect_values(count, c_tensor_dtype(tensor), shard, "shard")
    if (status == GOSS_OK .and. has_shape(shard)) status = compare_shard(tensor, shard, count)
    if (status == GOSS_OK .and. stride == 0) status = expect(tensor, c_tensor_dtype(tensor), data)
    if (status /= GOSS_OK .or. stride == 0) return
    extent = c_tensor_count(tensor)
    rank = 0
    offset = 0
    count = 0
    do while (stride > 0 .and. offset + count < c_tensor_count(tensor) .and. status == GOSS_OK)
      status = c_tensor_shard(tensor, rank, offset, count)
      extent = rank * stride + count
      rank = rank + 1
    end do
    if (status == GOSS_OK) status = expect_values(extent, c_tensor_dtype(tensor), data, "tensor")
  end function

  ! The library compares the shape of a shard that has its `count` values, but takes a larger shard for a whole array.
  recursive integer(c_int) function compare_shard(tensor, shard, count) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(in) :: shard(..)
    integer(c_size_t), intent(in) :: count
    character(120) :: words
    integer(c_size_t) :: dims(15)
    integer(c_int) :: ndim
    call get_dims(shard, value_bytes(c_tensor_dtype(tensor)), ndim, dims)
    if (product(dims(:ndim)) == count) then
      status = c_tensor_check_shape(tensor, ndim, dims)
    else
      write (words, "(a, i0, a, i0, a)") "the array has ", product(dims(:ndim)), " values, but the shard ", count, &
        ": pass this rank's columns only"
      status = refuse(words)
    end if
  end function
