  ! Pools of samples. The last dimension of an array counts its rows. Part of the module `gossamer`, which includes this
  ! file.

  ! `row` is one sample of any type, such as samples(:, 1). Only its size counts.
  recursive integer(c_int) function goss_pool_create(comm, row, capacity, pool, keep) result(status)
    type(goss_comm), intent(in) :: comm
    type(*), intent(in) :: row(..)
    integer(c_int), intent(in) :: capacity
    type(goss_pool), intent(out) :: pool
    integer(c_int), intent(in), optional :: keep
    status = long_pool_create(comm, row, int(capacity, c_int64_t), pool, keep)
  end function

  recursive integer(c_int) function long_pool_create(comm, row, capacity, pool, keep) result(status)
    type(goss_comm), intent(in) :: comm
    type(*), intent(in) :: row(..)
    integer(c_int64_t), intent(in) :: capacity
    type(goss_pool), intent(out) :: pool
    integer(c_int), intent(in), optional :: keep
    integer(c_int) :: kept
    interface
      integer(c_int) function c_pool_create(comm, row_bytes, capacity, keep, pool) bind(c, name="goss_pool_create")
        import
        type(goss_comm), value :: comm
        integer(c_size_t), value :: row_bytes, capacity
        integer(c_int), value :: keep
        type(c_ptr), intent(inout) :: pool
      end function
    end interface
    kept = GOSS_KEEP_UNIFORM
    if (present(keep)) kept = keep
    if (capacity < 0 .or. count_of(row) < 0) then
      status = c_pool_create(comm, 0_c_size_t, 0_c_size_t, kept, pool%handle) ! The other ranks hear of this refusal.
      status = expect_size(row)
      if (capacity < 0) status = refuse("the capacity is negative: pass a number of rows, from 0")
      return
    end if
    status = c_pool_create(comm, bytes_of(row), int(capacity, c_size_t), kept, pool%handle)
    if (status == GOSS_OK) pool%row_bytes = bytes_of(row)
  end function

  recursive subroutine goss_pool_destroy(pool)
    type(goss_pool), intent(inout) :: pool
    interface
      subroutine c_pool_destroy(pool) bind(c, name="goss_pool_destroy")
        import
        type(c_ptr), value :: pool
      end subroutine
    end interface
    call c_pool_destroy(pool%handle)
    pool%handle = c_null_ptr
  end subroutine

  recursive integer(c_int) function goss_pool_add(pool, rows) result(status)
    type(goss_pool), intent(in) :: pool
    type(*), intent(in), target :: rows(..)
    type(section) :: holes
    interface
      integer(c_int) function c_pool_add(pool, rows, count) bind(c, name="goss_pool_add")
        import
        type(c_ptr), value :: pool, rows
        integer(c_size_t), value :: count
      end function
    end interface
    status = expect_rows(pool, rows)
    if (status == GOSS_OK) status = c_pool_add(pool%handle, values_of(rows, holes), bytes_of(rows) / pool%row_bytes)
  end function

  recursive integer(c_int) function goss_pool_draw(pool, rows) result(status)
    type(goss_pool), intent(in) :: pool
    type(*), intent(inout), target :: rows(..)
    type(section) :: holes
    interface
      integer(c_int) function c_pool_draw(pool, rows, count) bind(c, name="goss_pool_draw")
        import
        type(c_ptr), value :: pool, rows
        integer(c_size_t), value :: count
      end function
    end interface
    status = expect_rows(pool, rows)
    if (status == GOSS_OK) status = c_pool_draw(pool%handle, values_of(rows, holes), bytes_of(rows) / pool%row_bytes)
    call move(holes, back=.true.)
  end function

  recursive integer(c_int) function goss_pool_deal(pool) result(status)
    type(goss_pool), intent(in) :: pool
    interface
      integer(c_int) function c_pool_deal(pool) bind(c, name="goss_pool_deal")
        import
        type(c_ptr), value :: pool
      end function
    end interface
    status = c_pool_deal(pool%handle)
  end function

  recursive integer(c_int) function goss_pool_ideal(pool, request) result(status)
    type(goss_pool), intent(in) :: pool
    type(goss_request), intent(out) :: request
    interface
      integer(c_int) function c_pool_ideal(pool, request) bind(c, name="goss_pool_ideal")
        import
        type(c_ptr), value :: pool
        type(goss_request), intent(out) :: request
      end function
    end interface
    status = c_pool_ideal(pool%handle, request)
  end function

  recursive integer(c_size_t) function goss_pool_count(pool)
    type(goss_pool), intent(in) :: pool
    interface
      integer(c_size_t) function c_pool_count(pool) bind(c, name="goss_pool_count")
        import
        type(c_ptr), value :: pool
      end function
    end interface
    goss_pool_count = c_pool_count(pool%handle)
  end function

  recursive integer(c_int) function goss_pool_save(pool, state) result(status)
    type(goss_pool), intent(in) :: pool
    integer(c_int8_t), allocatable, intent(out), target :: state(:)
    integer(c_size_t) :: bytes, written
    interface
      integer(c_int) function c_pool_save(pool, buffer, capacity, bytes) bind(c, name="goss_pool_save")
        import
        type(c_ptr), value :: pool, buffer
        integer(c_size_t), value :: capacity
        integer(c_size_t), intent(out) :: bytes
      end function
    end interface
    status = c_pool_save(pool%handle, c_null_ptr, 0_c_size_t, bytes)
    if (status /= GOSS_OK) return
    allocate (state(bytes))
    status = c_pool_save(pool%handle, c_loc(state), bytes, written)
  end function

  recursive integer(c_int) function goss_pool_load(pool, states) result(status)
    type(goss_pool), intent(in) :: pool
    integer(c_int8_t), intent(in) :: states(:)
    interface
      integer(c_int) function c_pool_load(pool, states, bytes) bind(c, name="goss_pool_load")
        import
        type(c_ptr), value :: pool
        integer(c_int8_t), intent(in) :: states(*)
        integer(c_size_t), value :: bytes
      end function
    end interface
    status = c_pool_load(pool%handle, states, size(states, kind=c_size_t))
  end function

  ! Refuses an array that is neither one row, nor has a row for each index of its last dimension.
  recursive integer(c_int) function expect_rows(pool, rows) result(status)
    type(goss_pool), intent(in) :: pool
    type(*), intent(in) :: rows(..)
    integer(c_size_t) :: bytes
    character(200) :: words
    status = expect_size(rows)
    if (status /= GOSS_OK .or. .not. c_associated(pool%handle)) return
    bytes = bytes_of(rows)
    if (bytes == 0 .or. bytes == pool%row_bytes) return
    if (rank(rows) > 0) bytes = bytes / size(rows, rank(rows), c_size_t)
    if (bytes == pool%row_bytes) return
    write (words, "(a, i0, a, i0, a)") "the array has rows of ", bytes, " bytes, and the pool of ", pool%row_bytes, &
      ": the last dimension counts the rows, as in samples(:, 1:n)"
    status = refuse(words)
  end function
