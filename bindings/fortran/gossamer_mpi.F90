! Communicators over the program's own MPI, for both kinds of handles: type(MPI_Comm) and the integers of `use mpi` and
! mpif.h. With -DGOSSAMER_MPIF_H only for integers: for compilers that cannot read the installed module mpi_f08.
#ifdef GOSSAMER_MPIF_H
#define HANDLE(number) number
#define NUMBER(handle) handle
#define HANDLE_TYPE(name) integer
#define STATUS_TYPE integer, dimension(MPI_STATUS_SIZE)
#else
#define HANDLE(number) MPI_Comm(number)
#define NUMBER(handle) handle%MPI_VAL
#define HANDLE_TYPE(name) type(name)
#define STATUS_TYPE type(MPI_Status)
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

  ! The table of transport=mpi. gossamer.h describes its functions, and gossamer_mpi.h has the same functions in C.
  integer(c_int), parameter :: GOSS_THREAD_FUNNELED = 0, GOSS_THREAD_SERIALIZED = 1, GOSS_THREAD_MULTIPLE = 2
  type, bind(c) :: goss_messages
    integer(c_size_t) :: struct_size, request_bytes
    integer(c_int) :: threads, is_simulated
    type(c_ptr) :: context
    type(c_funptr) :: open, isend, irecv, any, cancel, close
  end type
  type :: mpi_channel
    HANDLE_TYPE(MPI_Comm) :: comm
    integer :: key ! of an attribute of MPI_COMM_SELF, which MPI_Finalize deletes first; or MPI_KEYVAL_INVALID
    logical :: is_ending ! The attribute is being deleted.
    type(c_funptr) :: end
    type(c_ptr) :: library
  end type

  abstract interface
    subroutine end_of_mpi(library) bind(c)
      import
      type(c_ptr), value :: library
    end subroutine
  end interface
  interface
    integer(c_int) function c_create_over(bootstrap, messages, config, comm) bind(c, name="goss_comm_create_over")
      import
      type(goss_bootstrap), intent(in) :: bootstrap
      type(goss_messages), intent(in) :: messages
      character(kind=c_char), intent(in) :: config(*)
      type(goss_comm), intent(out) :: comm
    end function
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
  ! Collective. `mpi` is used during the call only: transport=mpi has a communicator of its own.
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
    status = c_create_over(goss_bootstrap(int(rank, c_int), int(ranks, c_int), c_funloc(allgather), c_loc(handle)), &
                           messages_over(c_loc(handle)), trim(config) // c_null_char, comm)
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

  type(goss_messages) function messages_over(context) result(messages)
    type(c_ptr), intent(in) :: context
    HANDLE_TYPE(MPI_Request) :: request
    logical :: has_world
    integer :: level, error
    level = MPI_THREAD_SINGLE
    call MPI_Initialized(has_world, error)
    if (has_world) call MPI_Query_thread(level, error)
    messages = goss_messages(c_sizeof(messages), storage_size(request, c_size_t) / 8, GOSS_THREAD_FUNNELED, 0, context, &
                             c_funloc(open_channel), c_funloc(start_send), c_funloc(start_receive), &
                             c_funloc(end_any_request), c_funloc(cancel_receive), c_funloc(close_channel))
    if (level == MPI_THREAD_SERIALIZED) messages%threads = GOSS_THREAD_SERIALIZED
    if (level == MPI_THREAD_MULTIPLE) messages%threads = GOSS_THREAD_MULTIPLE
  end function

  integer(c_int) function open_channel(context, end, library, opened) bind(c, name="")
    type(c_ptr), value :: context, library
    type(c_funptr), value :: end
    type(c_ptr), intent(out) :: opened
    integer, pointer :: comm
    type(mpi_channel), pointer :: channel
    HANDLE_TYPE(MPI_Comm) :: own
    logical :: has_world
    integer :: error
    call c_f_pointer(context, comm)
    call MPI_Comm_split(HANDLE(comm), 0, 0, own, error)
    open_channel = int(error, c_int)
    if (error /= MPI_SUCCESS) return
    call MPI_Comm_set_errhandler(own, MPI_ERRORS_RETURN, error)
    allocate (channel, source=mpi_channel(own, MPI_KEYVAL_INVALID, .false., end, library))
    opened = c_loc(channel)
    call MPI_Initialized(has_world, error)
    if (.not. has_world) return
    call MPI_Comm_create_keyval(MPI_COMM_NULL_COPY_FN, on_finalize, channel%key, 0_MPI_ADDRESS_KIND, error)
    call MPI_Comm_set_attr(MPI_COMM_SELF, channel%key, transfer(opened, 0_MPI_ADDRESS_KIND), error)
  end function

  subroutine on_finalize(self, key, attribute, extra, error)
    HANDLE_TYPE(MPI_Comm) :: self
    integer :: key, error
    integer(MPI_ADDRESS_KIND) :: attribute, extra
    type(mpi_channel), pointer :: channel
    procedure(end_of_mpi), pointer :: end_traffic
    associate (unused => [NUMBER(self), key, int(extra)]) ! MPI prescribes these arguments.
    end associate
    error = MPI_SUCCESS
    call c_f_pointer(transfer(attribute, c_null_ptr), channel)
    if (channel%is_ending) return
    channel%is_ending = .true.
    call c_f_procpointer(channel%end, end_traffic)
    call end_traffic(channel%library)
  end subroutine

  integer(c_int) function start_send(opened, peer, tag, data, bytes, place) bind(c, name="")
    type(c_ptr), value :: opened, data, place
    integer(c_int), value :: peer, tag
    integer(c_size_t), value :: bytes
    type(mpi_channel), pointer :: channel
    integer(c_int8_t), pointer, contiguous :: buffer(:)
    HANDLE_TYPE(MPI_Request), pointer :: request
    integer :: error
    call c_f_pointer(opened, channel)
    call c_f_pointer(data, buffer, [bytes])
    call c_f_pointer(place, request)
    call MPI_Isend(buffer, int(bytes), MPI_BYTE, int(peer), int(tag), channel%comm, request, error)
    start_send = int(error, c_int)
  end function

  integer(c_int) function start_receive(opened, peer, tag, data, bytes, place) bind(c, name="")
    type(c_ptr), value :: opened, data, place
    integer(c_int), value :: peer, tag
    integer(c_size_t), value :: bytes
    type(mpi_channel), pointer :: channel
    integer(c_int8_t), pointer, contiguous :: buffer(:)
    HANDLE_TYPE(MPI_Request), pointer :: request
    integer :: error
    call c_f_pointer(opened, channel)
    call c_f_pointer(data, buffer, [bytes])
    call c_f_pointer(place, request)
    call MPI_Irecv(buffer, int(bytes), MPI_BYTE, int(peer), int(tag), channel%comm, request, error)
    start_receive = int(error, c_int)
  end function

  ! The request is found by its handle, so that it does not matter whether an MPI counts from 0 or from 1.
  integer(c_int) function end_any_request(opened, count, places, block, index) bind(c, name="")
    type(c_ptr), value :: opened, places
    integer(c_int), value :: count, block
    integer(c_int), intent(inout) :: index
    HANDLE_TYPE(MPI_Request), pointer, contiguous :: requests(:)
    STATUS_TYPE :: status
    logical :: is_done
    integer :: found, error
    associate (unused => c_associated(opened) .or. block == 0) ! Time is never simulated here.
    end associate
    call c_f_pointer(places, requests, [count])
    call MPI_Testany(int(count), requests, found, is_done, status, error)
    if (is_done) index = int(findloc(NUMBER(requests), NUMBER(MPI_REQUEST_NULL), 1) - 1, c_int)
    end_any_request = int(error, c_int)
  end function

  integer(c_int) function cancel_receive(opened, place) bind(c, name="")
    type(c_ptr), value :: opened, place
    HANDLE_TYPE(MPI_Request), pointer :: request
    integer :: error
    associate (unused => opened)
    end associate
    call c_f_pointer(place, request)
    call MPI_Cancel(request, error)
    if (error == MPI_SUCCESS) call MPI_Request_free(request, error)
    cancel_receive = int(error, c_int)
  end function

  subroutine close_channel(opened) bind(c, name="")
    type(c_ptr), value :: opened
    type(mpi_channel), pointer :: channel
    integer :: error
    call c_f_pointer(opened, channel)
    if (channel%key /= MPI_KEYVAL_INVALID) then
      if (.not. channel%is_ending) then
        channel%is_ending = .true.
        call MPI_Comm_delete_attr(MPI_COMM_SELF, channel%key, error)
      end if
      call MPI_Comm_free_keyval(channel%key, error)
    end if
    call MPI_Comm_free(channel%comm, error)
    deallocate (channel)
  end subroutine
end module
