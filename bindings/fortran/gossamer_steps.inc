  ! Steps of a group whose members come and go. Among the declarations of the module `gossamer`, which includes this file.

  type, public, bind(c) :: goss_step
    integer(c_int64_t) :: number, batch
    integer(c_int) :: rank, size
  end type
  public :: goss_comm_keep, goss_comm_regroup, goss_step_begin, goss_step_end

  interface
    integer(c_int) function c_comm_keep(comm, name, memory, bytes) bind(c, name="goss_comm_keep")
      import
      type(goss_comm), value :: comm
      character(kind=c_char), intent(in) :: name(*)
      type(c_ptr), value :: memory
      integer(c_size_t), value :: bytes
    end function
    integer(c_int) function goss_comm_regroup(comm, has_begun) bind(c, name="goss_comm_regroup")
      import
      type(goss_comm), value :: comm
      integer(c_int), intent(out) :: has_begun
    end function
    integer(c_int) function goss_step_begin(comm, step) bind(c, name="goss_step_begin")
      import
      type(goss_comm), value :: comm
      type(goss_step), intent(out) :: step
    end function
    integer(c_int) function goss_step_end(comm) bind(c, name="goss_step_end")
      import
      type(goss_comm), value :: comm
    end function
  end interface
