program mixed
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  interface
    integer(c_int) function count_by_borrowing(comm) bind(c)
      import
      type(c_ptr), value :: comm
    end function
    integer(c_int) function count_by_adopting(comm) bind(c)
      import
      type(c_ptr), value :: comm
    end function
  end interface
  type(goss_comm) :: comm
  call goss_or_stop(goss_comm_create_env("", comm))
  if (count_by_borrowing(comm%handle) /= 2) error stop "not two ranks"
  call goss_or_stop(goss_barrier(comm))
  if (count_by_adopting(comm%handle) /= 2) error stop "not two ranks"
end program
