  ! goss_comm_allreduce, in place, for each type. Part of the module `gossamer`, which includes this file.

  recursive integer(c_int) function comm_allreduce_float32(comm, data, op, codec) result(status)
    type(goss_comm), intent(in) :: comm
    real(c_float), intent(inout), target :: data(..)
    integer(c_int), intent(in) :: op
    character(*), intent(in), optional :: codec
    status = comm_allreduce(comm, data, GOSS_FLOAT32, op, codec)
  end function

  recursive integer(c_int) function comm_allreduce_float64(comm, data, op, codec) result(status)
    type(goss_comm), intent(in) :: comm
    real(c_double), intent(inout), target :: data(..)
    integer(c_int), intent(in) :: op
    character(*), intent(in), optional :: codec
    status = comm_allreduce(comm, data, GOSS_FLOAT64, op, codec)
  end function

  recursive integer(c_int) function comm_allreduce_int32(comm, data, op, codec) result(status)
    type(goss_comm), intent(in) :: comm
    integer(c_int32_t), intent(inout), target :: data(..)
    integer(c_int), intent(in) :: op
    character(*), intent(in), optional :: codec
    status = comm_allreduce(comm, data, GOSS_INT32, op, codec)
  end function

  recursive integer(c_int) function comm_allreduce_int64(comm, data, op, codec) result(status)
    type(goss_comm), intent(in) :: comm
    integer(c_int64_t), intent(inout), target :: data(..)
    integer(c_int), intent(in) :: op
    character(*), intent(in), optional :: codec
    status = comm_allreduce(comm, data, GOSS_INT64, op, codec)
  end function

  recursive integer(c_int) function comm_allreduce(comm, data, dtype, op, codec) result(status)
    type(goss_comm), intent(in) :: comm
    type(*), intent(inout), target :: data(..)
    integer(c_int), intent(in) :: dtype, op
    character(*), intent(in), optional :: codec
    character(kind=c_char), allocatable :: spec(:)
    type(section) :: holes
    type(c_ptr) :: values
    if (present(codec)) then
      call spell(codec, spec)
    else
      call spell("identity", spec)
    end if
    values = values_of(data, holes)
    status = c_comm_allreduce(comm, values, values, count_of(data), dtype, op, spec)
    call move(holes, back=.true.)
    if (count_of(data) < 0) status = expect_size(data)
  end function
