  ! What the library tells: errors, its choices and statistics. Part of the module `gossamer`, which includes this file.

  ! What the last failure on this thread was, and what to do.
  recursive function goss_last_error() result(text)
    character(length_from_one(c_last_error())) :: text
    integer :: length
    call copy_from_one(c_last_error(), text, length)
  end function

  recursive function goss_version() result(text)
    character(c_strlen(c_version())) :: text
    call copy_text(c_version(), text)
  end function

  ! Stops the program with the last error, unless the status is GOSS_OK.
  recursive subroutine goss_or_stop(status)
    use, intrinsic :: iso_fortran_env, only: error_unit
    integer(c_int), intent(in) :: status
    if (status == GOSS_OK) return
    write (error_unit, "(2a)") "gossamer: ", goss_last_error()
    flush (error_unit)
    error stop 1
  end subroutine

  recursive integer(c_int) function goss_comm_describe(comm, text) result(status)
    type(goss_comm), intent(in) :: comm
    character(:), allocatable, intent(out) :: text
    character(kind=c_char), allocatable, target :: buffer(:)
    integer(c_size_t) :: capacity
    integer :: length
    type(c_ptr) :: string
    interface
      integer(c_int) function c_comm_describe(comm, text, capacity) bind(c, name="goss_comm_describe")
        import
        type(goss_comm), value :: comm
        character(kind=c_char), intent(inout) :: text(*)
        integer(c_size_t), value :: capacity
      end function
    end interface
    capacity = 256
    do
      allocate (buffer(capacity), source=c_null_char)
      status = c_comm_describe(comm, buffer, capacity)
      if (buffer(capacity - 1) == c_null_char) exit
      deallocate (buffer)
      capacity = 4 * capacity
    end do
    string = c_loc(buffer) ! As an argument, gfortran would give this address a hidden length.
    length = length_from_one(string)
    allocate (character(length) :: text)
    call copy_from_one(string, text, length)
  end function

  recursive integer(c_int) function goss_comm_report(comm, format, text) result(status)
    type(goss_comm), intent(in) :: comm
    integer(c_int), intent(in) :: format
    character(:), allocatable, intent(out) :: text
    character(4096, kind=c_char) :: buffer
    interface
      integer(c_int) function c_comm_report(comm, format, text, capacity) bind(c, name="goss_comm_report")
        import
        type(goss_comm), value :: comm
        integer(c_int), value :: format
        character(kind=c_char), intent(inout) :: text(*)
        integer(c_size_t), value :: capacity
      end function
    end interface
    buffer = c_null_char
    status = c_comm_report(comm, format, buffer, len(buffer, c_size_t))
    allocate (text, source=buffer(:index(buffer, c_null_char) - 1))
  end function

  recursive integer(c_int) function goss_comm_stats(comm, stats) result(status)
    type(goss_comm), intent(in) :: comm
    type(goss_stats), intent(out) :: stats
    interface
      integer(c_int) function c_comm_stats(comm, stats) bind(c, name="goss_comm_stats")
        import
        type(goss_comm), value :: comm
        type(goss_stats), intent(inout) :: stats
      end function
    end interface
    stats%struct_size = c_sizeof(stats)
    status = c_comm_stats(comm, stats)
  end function

  recursive integer(c_int) function goss_tensor_stats(tensor, stats) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(goss_stats), intent(out) :: stats
    interface
      integer(c_int) function c_tensor_stats(tensor, stats) bind(c, name="goss_tensor_stats")
        import
        type(goss_tensor), value :: tensor
        type(goss_stats), intent(inout) :: stats
      end function
    end interface
    stats%struct_size = c_sizeof(stats)
    status = c_tensor_stats(tensor, stats)
  end function

  recursive subroutine copy_text(string, text)
    type(c_ptr), intent(in) :: string
    character(*), intent(out) :: text
    character(kind=c_char), pointer :: letters(:)
    integer :: i
    call c_f_pointer(string, letters, [c_strlen(string)])
    text = ""
    do i = 1, min(len(text), size(letters))
      text(i:i) = letters(i)
    end do
  end subroutine
