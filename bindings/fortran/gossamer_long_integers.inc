  ! The calls that take a rank or a priority, for integers of 8 bytes. Part of the module `gossamer`, which includes
  ! this file.

  recursive integer(c_int) function long_tensor_set_priority(tensor, priority) result(status)
    type(goss_tensor), intent(in) :: tensor
    integer(c_int64_t), intent(in) :: priority
    status = goss_tensor_set_priority(tensor, shortened(priority))
  end function

  recursive integer(c_int) function long_broadcast(tensor, data, root) result(status)
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), target :: data(..)
    integer(c_int64_t), intent(in) :: root
    status = goss_broadcast(tensor, data, shortened(root))
  end function

  recursive integer(c_int) function long_ibroadcast(tensor, data, root, request) result(status) bind(c, name="")
    type(goss_tensor), intent(in) :: tensor
    type(*), intent(inout), asynchronous, target :: data(..)
    integer(c_int64_t), intent(in) :: root
    type(goss_request), intent(out) :: request
    status = goss_ibroadcast(tensor, data, shortened(root), request)
  end function

  recursive integer(c_int) function long_comm_broadcast(comm, data, root) result(status)
    type(goss_comm), intent(in) :: comm
    type(*), intent(inout), target :: data(..)
    integer(c_int64_t), intent(in) :: root
    status = goss_comm_broadcast(comm, data, shortened(root))
  end function

  ! The nearest integer of 4 bytes.
  recursive integer(c_int) function shortened(number)
    integer(c_int64_t), intent(in) :: number
    integer(c_int64_t), parameter :: largest = huge(0_c_int)
    shortened = int(max(-largest, min(number, largest)), c_int)
  end function
