  ! Collectives of arrays of any type, without a tensor. Part of the module `gossamer`, which includes this file.

  recursive integer(c_int) function goss_comm_broadcast(comm, data, root) result(status)
    type(goss_comm), intent(in) :: comm
    type(*), intent(inout), target :: data(..)
    integer(c_int), intent(in) :: root
    type(section) :: holes
    interface
      integer(c_int) function c_comm_broadcast(comm, data, bytes, root) bind(c, name="goss_comm_broadcast")
        import
        type(goss_comm), value :: comm
        type(c_ptr), value :: data
        integer(c_size_t), value :: bytes
        integer(c_int), value :: root
      end function
    end interface
    status = expect_size(data)
    if (status == GOSS_OK) status = c_comm_broadcast(comm, values_of(data, holes), bytes_of(data), root)
    call move(holes, back=.true.)
  end function

  ! `all` gets the elements of rank 0, then those of rank 1, and so on; `counts` how many each rank has given.
  recursive integer(c_int) function goss_comm_allgather(comm, mine, all, counts) result(status)
    type(goss_comm), intent(in) :: comm
    type(*), intent(in), target :: mine(..)
    type(*), intent(inout), target, optional :: all(..) ! left out on all ranks: only the counts travel
    integer(c_size_t), allocatable, intent(out), optional :: counts(:)
    type(section) :: holes(2)
    type(descriptor) :: form
    type(c_ptr) :: place
    integer(c_size_t) :: capacity
    integer(c_size_t), allocatable :: sizes(:)
    integer(c_int8_t), target :: nothing
    logical :: has_room
    interface
      integer(c_int) function c_comm_allgather(comm, mine, bytes, all, capacity, sizes) bind(c, name="goss_comm_allgather")
        import
        type(goss_comm), value :: comm
        type(c_ptr), value :: mine, all
        integer(c_size_t), value :: bytes, capacity
        integer(c_size_t), intent(out) :: sizes(*)
      end function
    end interface
    allocate (sizes(max(goss_comm_size(comm), 0)))
    status = expect_size(mine)
    place = c_null_ptr
    capacity = 0
    has_room = present(all)
    if (has_room) has_room = c_associated(c_loc(all)) ! gfortran takes an array that is not allocated for present.
    if (status == GOSS_OK .and. has_room) then
      status = expect_size(all)
      if (status /= GOSS_OK) return
      capacity = bytes_of(all)
      place = c_loc(nothing)
      if (capacity > 0) place = values_of(all, holes(2))
    end if
    if (status == GOSS_OK) status = c_comm_allgather(comm, values_of(mine, holes(1)), bytes_of(mine), place, capacity, sizes)
    call move(holes(2), back=.true.)
    form = describe(mine)
    if (status /= GOSS_OK .or. .not. present(counts)) return
    allocate (counts(size(sizes)), source=sizes / max(form%element_bytes, 1_c_size_t))
  end function

  recursive integer(c_int) function expect_size(data) result(status)
    type(*), intent(in) :: data(..)
    status = GOSS_OK
    if (count_of(data) < 0) status = refuse("array(*) has no size: pass array(:n)")
  end function

  recursive integer(c_size_t) function bytes_of(data)
    type(*), intent(in) :: data(..)
    type(descriptor) :: form
    form = describe(data)
    bytes_of = size(data, kind=c_size_t) * form%element_bytes
  end function
