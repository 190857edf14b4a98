! Communicators over the program's own MPI, for both kinds of handles: type(MPI_Comm) and the integers of `use mpi` and
! mpif.h. With -DGOSSAMER_MPIF_H only for integers: for compilers that cannot read the installed module mpi_f08.
#ifdef GOSSAMER_MPIF_H
#define HANDLE(number) number
#define NUMBER(handle) handle
#else
#define HANDLE(number) MPI_Comm(number)
#define NUMBER(handle) handle%MPI_VAL
#endif
module gossamer_mpi
  use, intrinsic :: iso_c_binding
  use gossamer, only: goss_bootstrap, goss_comm, goss_comm_create, GOSS_OK
#ifndef GOSSAMER_MPIF_H
  use mpi_f08
#endif
  implicit none
  private
#ifdef GOSSAMER_MPIF_H
  include 'mpif.h'
#else
  interface goss_comm_create
    module procedure create_over_type
  end interface
#endif
  interface goss_comm_create
    module procedure create_over_integer
  end interface
  public :: goss_comm_create

  interface
    integer(c_int) function c_refuse(words) bind(c, name="goss_refuse")
      import
      character(kind=c_char), intent(in) :: words(*)
    end function
    integer(c_int) function c_check_launcher(comm) bind(c, name="goss_comm_check_launcher")
      import
      type(c_ptr), value :: comm
    end function
  end interface
contains
  ! Collective. `mpi` is used during the call only.
  integer(c_int) function create_over_integer(mpi, config, comm) result(status)
    integer, intent(in) :: mpi
    character(*), intent(in) :: config
    type(goss_comm), intent(out) :: comm
    integer, target :: handle
    integer :: rank, ranks, error
    status = expect_ranks(mpi)
    if (status /= GOSS_OK) return
    handle = mpi
    call MPI_Comm_rank(HANDLE(mpi), rank, error)
    call MPI_Comm_size(HANDLE(mpi), ranks, error)
    status = goss_comm_create(goss_bootstrap(int(rank, c_int), int(ranks, c_int), c_funloc(allgather), c_loc(handle)), config, comm)
    if (status == GOSS_OK) status = c_check_launcher(comm%handle)
  end function

#ifndef GOSSAMER_MPIF_H
  integer(c_int) function create_over_type(mpi, config, comm) result(status)
    type(MPI_Comm), intent(in) :: mpi
    character(*), intent(in) :: config
    type(goss_comm), intent(out) :: comm
    status = create_over_integer(mpi%MPI_VAL, config, comm)
  end function
#endif

  ! Refuses what has no ranks of its own to connect. Since MPI 4 another communicator than these two may belong to a
  ! session, which needs neither MPI_Init nor MPI_Finalize.
  integer(c_int) function expect_ranks(mpi) result(status)
    integer, intent(in) :: mpi
    logical :: needs_init, initialized, finalized, inter
    integer :: error
    status = GOSS_OK
    needs_init = MPI_VERSION < 4 .or. mpi == NUMBER(MPI_COMM_WORLD) .or. mpi == NUMBER(MPI_COMM_SELF)
    call MPI_Initialized(initialized, error)
    call MPI_Finalized(finalized, error)
    if (mpi == NUMBER(MPI_COMM_NULL)) then
      status = c_refuse("the communicator is MPI_COMM_NULL" // c_null_char)
    else if (needs_init .and. .not. initialized) then
      status = c_refuse("MPI_Init has not been called" // c_null_char)
    else if (needs_init .and. finalized) then
      status = c_refuse("MPI_Finalize has been called" // c_null_char)
    else
      call MPI_Comm_test_inter(HANDLE(mpi), inter, error)
      if (inter) status = c_refuse("the communicator is an intercommunicator: make one group of its two by " // &
                                   "MPI_Intercomm_merge" // c_null_char)
    end if
  end function

  integer(c_int) function allgather(context, mine, all, bytes) bind(c, name="")
    type(c_ptr), value :: context, mine, all
    integer(c_size_t), value :: bytes
    integer, pointer :: comm
    integer(c_int8_t), pointer :: own(:), everybodys(:)
    integer :: ranks, error
    call c_f_pointer(context, comm)
    call MPI_Comm_size(HANDLE(comm), ranks, error)
    call c_f_pointer(mine, own, [bytes])
    call c_f_pointer(all, everybodys, [bytes * ranks])
    call MPI_Allgather(own, int(bytes), MPI_BYTE, everybodys, int(bytes), MPI_BYTE, HANDLE(comm), error)
    allgather = int(error, c_int)
  end function
end module
