! Communicators over the program's own MPI, for both kinds of handles: type(MPI_Comm) and the integers of `use mpi` and
! mpif.h. With -DGOSSAMER_MPIF_H only for integers: for compilers that cannot read the installed module mpi_f08.
! With -DGOSSAMER_NO_MPI this file is empty: for fpm, which compiles all files.
!
! The rules at the top of gossamer.f90 hold here too. MPI's integers and logicals have the kind MPI_INTEGER_KIND, which
! under -fdefault-integer-8 is not the kind of the constants in mpif.h.
#ifndef GOSSAMER_NO_MPI
#ifdef GOSSAMER_MPIF_H
#define HANDLE(number) number
#define NUMBER(handle) handle
#define CONSTANT(name) int(name, MPI_INTEGER_KIND)
#define HANDLE_TYPE(name) integer(MPI_INTEGER_KIND)
#define STATUS_TYPE integer(MPI_INTEGER_KIND), dimension(MPI_STATUS_SIZE)
#define USE_MPI include 'mpif.h'
#else
#define HANDLE(number) MPI_Comm(number)
#define NUMBER(handle) handle%MPI_VAL
#define CONSTANT(name) name
#define HANDLE_TYPE(name) type(name)
#define STATUS_TYPE type(MPI_Status)
#define USE_MPI use mpi_f08
#endif

! MPI's sessions, for the module gossamer_mpi. Fortran cannot ask whether a name exists. So each procedure imports MPI
! by itself: an MPI with sessions then hides the stand-ins of this module, and with another MPI the calls are dead code.
module gossamer_mpi_sessions
  implicit none
  integer, parameter :: MPI_ERR_SESSION = -1
#ifndef GOSSAMER_MPIF_H
  type :: MPI_Session
    integer :: MPI_VAL
  end type
  procedure(), pointer :: MPI_Session_init => null(), MPI_Session_finalize => null()
  procedure(), pointer :: MPI_Group_from_session_pset => null(), MPI_Comm_create_from_group => null()
#endif
contains
  recursive logical function has_sessions()
    USE_MPI
    has_sessions = MPI_ERR_SESSION > 0
  end function

  ! `world` gets the group of all processes.
  recursive subroutine begin_session(session, world, error)
    USE_MPI
    integer(MPI_INTEGER_KIND), intent(out) :: session, error
    HANDLE_TYPE(MPI_Group), intent(out) :: world
    HANDLE_TYPE(MPI_Session) :: own
    error = MPI_ERR_OTHER
    if (MPI_ERR_SESSION > 0) then
      call MPI_Session_init(CONSTANT(MPI_INFO_NULL), CONSTANT(MPI_ERRORS_RETURN), own, error)
      if (error /= MPI_SUCCESS) return
      session = int(NUMBER(own), MPI_INTEGER_KIND)
      call MPI_Group_from_session_pset(own, "mpi://WORLD", world, error)
      if (error /= MPI_SUCCESS) call end_session(session)
    end if
  end subroutine

  recursive subroutine connect_group(group, comm, error)
    USE_MPI
    HANDLE_TYPE(MPI_Group), intent(in) :: group
    HANDLE_TYPE(MPI_Comm), intent(out) :: comm
    integer(MPI_INTEGER_KIND), intent(out) :: error
    error = MPI_ERR_OTHER
    if (MPI_ERR_SESSION > 0) then
      call MPI_Comm_create_from_group(group, "gossamer", CONSTANT(MPI_INFO_NULL), &
                                      CONSTANT(MPI_ERRORS_RETURN), comm, error)
    end if
  end subroutine

  recursive subroutine end_session(session)
    USE_MPI
    integer(MPI_INTEGER_KIND), intent(in) :: session
    HANDLE_TYPE(MPI_Session) :: own
    integer(MPI_INTEGER_KIND) :: error
    NUMBER(own) = session
    if (MPI_ERR_SESSION > 0) call MPI_Session_finalize(own, error)
  end subroutine
end module

module gossamer_mpi
  use, intrinsic :: iso_c_binding
  use gossamer, only: goss_bootstrap, goss_comm, goss_comm_create, GOSS_OK
  use gossamer_mpi_sessions, only: has_sessions, begin_session, connect_group, end_session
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
    module procedure create_over_int32, create_over_int64
  end interface
  public :: goss_comm_create
  integer, parameter :: fint = kind(0_MPI_INTEGER_KIND)

  ! The table of the program's MPI. gossamer.h describes its functions, and gossamer_mpi.h has the same functions in C.
  integer(c_int), parameter :: GOSS_THREAD_FUNNELED = 0, GOSS_THREAD_SERIALIZED = 1, GOSS_THREAD_MULTIPLE = 2
  type, bind(c) :: goss_messages
    integer(c_size_t) :: struct_size, request_bytes
    integer(c_int) :: threads, is_simulated
    type(c_ptr) :: context
    type(c_funptr) :: open, isend, irecv, any, cancel, close, progress, error_string
    integer(c_int) :: needs_threads, padding
  end type
  type :: mpi_channel
    HANDLE_TYPE(MPI_Comm) :: comm
    integer(fint) :: session ! from which `comm` derives, if has_session
    type(c_funptr) :: end
    type(c_ptr) :: library
    type(mpi_channel), pointer :: older => null()
    logical :: has_session
  end type

  ! The open channels, which must end before MPI does. One attribute of MPI_COMM_SELF serves them all, and is never
  ! deleted: the program may destroy a communicator in a callback of its own, while MPI walks through the attributes.
  type(mpi_channel), pointer :: newest => null()
  logical :: has_attribute = .false.
  integer(c_int) :: owner = 0 ! the id of the process that has set the exit handler
  integer(c_int64_t) :: mutex(8) = 0 ! a pthread_mutex_t for these three variables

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
    integer(c_int) function c_on_exit(handler, argument) bind(c, name="on_exit")
      import
      type(c_funptr), value :: handler
      type(c_ptr), value :: argument
    end function
    integer(c_int) function c_getpid() bind(c, name="getpid")
      import
    end function
    subroutine lock(mutex) bind(c, name="pthread_mutex_lock")
      import
      integer(c_int64_t), intent(inout) :: mutex(*)
    end subroutine
    subroutine unlock(mutex) bind(c, name="pthread_mutex_unlock")
      import
      integer(c_int64_t), intent(inout) :: mutex(*)
    end subroutine
  end interface
contains
  ! Collective. `mpi` is used during the call only: the library has an MPI communicator of its own.
  recursive integer(c_int) function create_over_int64(mpi, config, comm) result(status)
    integer(c_int64_t), intent(in) :: mpi
    character(*), intent(in) :: config
    type(goss_comm), intent(out) :: comm
    integer(fint), target :: handle
    integer(fint) :: rank, ranks, error
    handle = int(mpi, fint)
    status = expect_ranks(handle)
    if (status /= GOSS_OK) return
    call MPI_Comm_rank(HANDLE(handle), rank, error)
    call MPI_Comm_size(HANDLE(handle), ranks, error)
    status = c_create_over(goss_bootstrap(int(rank, c_int), int(ranks, c_int), c_funloc(allgather), c_loc(handle)), &
                           messages_over(c_loc(handle)), trim(config) // c_null_char, comm)
    if (status == GOSS_OK) status = c_check_launcher(comm%handle)
  end function

  recursive integer(c_int) function create_over_int32(mpi, config, comm) result(status)
    integer(c_int32_t), intent(in) :: mpi
    character(*), intent(in) :: config
    type(goss_comm), intent(out) :: comm
    status = create_over_int64(int(mpi, c_int64_t), config, comm)
  end function

#ifndef GOSSAMER_MPIF_H
  recursive integer(c_int) function create_over_type(mpi, config, comm) result(status)
    type(MPI_Comm), intent(in) :: mpi
    character(*), intent(in) :: config
    type(goss_comm), intent(out) :: comm
    status = create_over_int64(int(mpi%MPI_VAL, c_int64_t), config, comm)
  end function
#endif

  ! Refuses what has no ranks of its own to connect. Another communicator than these two may belong to a session,
  ! which needs neither MPI_Init nor MPI_Finalize.
  recursive integer(c_int) function expect_ranks(mpi) result(status)
    integer(fint), intent(in) :: mpi
    logical(fint) :: needs_init, initialized, finalized, inter
    integer(fint) :: error
    status = GOSS_OK
    needs_init = .not. has_sessions() .or. mpi == NUMBER(MPI_COMM_WORLD) .or. mpi == NUMBER(MPI_COMM_SELF)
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

  recursive integer(c_int) function allgather(context, mine, all, bytes) bind(c, name="")
    type(c_ptr), value :: context, mine, all
    integer(c_size_t), value :: bytes
    integer(fint), pointer :: comm
    integer(c_int8_t), pointer :: own(:), everybodys(:)
    integer(fint) :: ranks, error
    call c_f_pointer(context, comm)
    call MPI_Comm_size(HANDLE(comm), ranks, error)
    call c_f_pointer(mine, own, [bytes])
    call c_f_pointer(all, everybodys, [bytes * ranks])
    call MPI_Allgather(own, int(bytes, fint), CONSTANT(MPI_BYTE), &
                       everybodys, int(bytes, fint), CONSTANT(MPI_BYTE), HANDLE(comm), error)
    allgather = int(error, c_int)
  end function

  recursive type(goss_messages) function messages_over(context) result(messages)
    type(c_ptr), intent(in) :: context
    HANDLE_TYPE(MPI_Request) :: request
    integer(fint) :: level, error
    level = MPI_THREAD_SINGLE ! A communicator does not tell the thread level of its session.
    if (has_world()) call MPI_Query_thread(level, error)
    messages = goss_messages(c_sizeof(messages), storage_size(request, c_size_t) / 8, GOSS_THREAD_FUNNELED, 0, &
                             context, c_funloc(open_channel), c_funloc(start_send), c_funloc(start_receive), &
                             c_funloc(end_any_request), c_funloc(cancel_receive), c_funloc(close_channel), &
                             c_funloc(progress), c_funloc(error_string), 0, 0)
    if (level == MPI_THREAD_SERIALIZED) messages%threads = GOSS_THREAD_SERIALIZED
    if (level == MPI_THREAD_MULTIPLE) messages%threads = GOSS_THREAD_MULTIPLE
  end function

  ! Whether the program is between MPI_Init and MPI_Finalize. If not, it can only use sessions.
  recursive logical function has_world()
    logical(fint) :: initialized, finalized
    integer(fint) :: error
    call MPI_Initialized(initialized, error)
    call MPI_Finalized(finalized, error)
    has_world = initialized .and. .not. finalized
  end function

  ! Unlike MPI_Comm_dup, MPI_Comm_split copies neither the program's attributes nor its hints.
  recursive integer(c_int) function open_channel(context, end, library, opened) bind(c, name="")
    type(c_ptr), value :: context, library
    type(c_funptr), value :: end
    type(c_ptr), intent(out) :: opened
    integer(fint), pointer :: comm
    type(mpi_channel), pointer :: channel
    integer(fint) :: error
    call c_f_pointer(context, comm)
    allocate (channel)
    channel%end = end
    channel%library = library
    channel%has_session = .not. has_world()
    if (channel%has_session) then
      call open_session(context, channel, error)
      if (error == MPI_SUCCESS) call end_at_exit(channel)
    else
      call MPI_Comm_split(HANDLE(comm), 0_fint, 0_fint, channel%comm, error)
      if (error == MPI_SUCCESS) call end_at_finalize(channel)
    end if
    open_channel = int(error, c_int)
    if (error == MPI_SUCCESS) then
      call MPI_Comm_set_errhandler(channel%comm, CONSTANT(MPI_ERRORS_RETURN), error)
      opened = c_loc(channel)
    else
      deallocate (channel)
    end if
  end function

  ! Nothing tells a library of MPI_Session_finalize. So the channel has a session of its own, which outlives the
  ! program's session.
  recursive subroutine open_session(context, channel, error)
    type(c_ptr), intent(in) :: context
    type(mpi_channel), intent(inout) :: channel
    integer(fint), intent(out) :: error
    integer(fint), pointer :: comm
    integer(fint), allocatable, target :: members(:)
    integer(fint), target :: own
    HANDLE_TYPE(MPI_Group) :: world, group
    integer(fint) :: ranks, ignored
    call c_f_pointer(context, comm)
    call MPI_Comm_size(HANDLE(comm), ranks, error)
    allocate (members(ranks))
    call begin_session(channel%session, world, error)
    if (error /= MPI_SUCCESS) return
    call MPI_Group_rank(world, own, error)
    if (error == MPI_SUCCESS) error = allgather(context, c_loc(own), c_loc(members), c_sizeof(own))
    if (error == MPI_SUCCESS) call MPI_Group_incl(world, ranks, members, group, error)
    if (error == MPI_SUCCESS) then
      call connect_group(group, channel%comm, error)
      call MPI_Group_free(group, ignored)
    end if
    call MPI_Group_free(world, ignored)
    if (error /= MPI_SUCCESS) call end_session(channel%session)
  end subroutine

  recursive subroutine end_at_exit(channel)
    type(mpi_channel), pointer, intent(in) :: channel
    call lock(mutex)
    channel%older => newest
    newest => channel
    if (owner == 0) then
      if (c_on_exit(c_funloc(on_exit_of_process), c_null_ptr) == 0) owner = c_getpid()
    end if
    call unlock(mutex)
  end subroutine

  ! A process that fails must not wait for the other ranks, and a forked child has no MPI.
  recursive subroutine on_exit_of_process(status, argument) bind(c, name="")
    integer(c_int), value :: status
    type(c_ptr), value :: argument
    associate (unused => argument)
    end associate
    if (status /= 0) return
    if (owner == c_getpid()) call end_channels()
  end subroutine

  recursive subroutine end_at_finalize(channel)
    type(mpi_channel), pointer, intent(in) :: channel
    logical(fint) :: had_attribute
    integer(fint) :: key, error
    call lock(mutex)
    channel%older => newest
    newest => channel
    had_attribute = has_attribute
    has_attribute = .true.
    call unlock(mutex)
    if (had_attribute) return
    call MPI_Comm_create_keyval(MPI_COMM_NULL_COPY_FN, on_finalize, key, 0_MPI_ADDRESS_KIND, error)
    call MPI_Comm_set_attr(CONSTANT(MPI_COMM_SELF), key, 0_MPI_ADDRESS_KIND, error)
  end subroutine

  recursive subroutine on_finalize(self, key, attribute, extra, error)
    HANDLE_TYPE(MPI_Comm) :: self
    integer(fint) :: key, error
    integer(MPI_ADDRESS_KIND) :: attribute, extra
    associate (unused => NUMBER(self) + key + attribute + extra) ! MPI prescribes these arguments.
    end associate
    error = MPI_SUCCESS
    call lock(mutex)
    has_attribute = .false. ! Intel MPI calls this subroutine at the end of a session, and another may follow.
    call unlock(mutex)
    call end_channels()
  end subroutine

  recursive subroutine end_channels()
    type(mpi_channel) :: channel
    procedure(end_of_mpi), pointer :: end_traffic
    do
      call lock(mutex)
      if (.not. associated(newest)) exit
      channel = newest
      newest => channel%older
      call unlock(mutex)
      call c_f_procpointer(channel%end, end_traffic)
      call end_traffic(channel%library)
    end do
    call unlock(mutex)
  end subroutine

  recursive integer(c_int) function start_send(opened, peer, tag, data, bytes, place) bind(c, name="")
    type(c_ptr), value :: opened, data, place
    integer(c_int), value :: peer, tag
    integer(c_size_t), value :: bytes
    type(mpi_channel), pointer :: channel
    integer(c_int8_t), pointer, contiguous :: buffer(:)
    HANDLE_TYPE(MPI_Request), pointer :: request
    integer(fint) :: error
    call c_f_pointer(opened, channel)
    call c_f_pointer(data, buffer, [bytes])
    call c_f_pointer(place, request)
    call MPI_Isend(buffer, int(bytes, fint), CONSTANT(MPI_BYTE), int(peer, fint), int(tag, fint), &
                   channel%comm, request, error)
    start_send = int(error, c_int)
  end function

  recursive integer(c_int) function start_receive(opened, peer, tag, data, bytes, place) bind(c, name="")
    type(c_ptr), value :: opened, data, place
    integer(c_int), value :: peer, tag
    integer(c_size_t), value :: bytes
    type(mpi_channel), pointer :: channel
    integer(c_int8_t), pointer, contiguous :: buffer(:)
    HANDLE_TYPE(MPI_Request), pointer :: request
    integer(fint) :: error
    call c_f_pointer(opened, channel)
    call c_f_pointer(data, buffer, [bytes])
    call c_f_pointer(place, request)
    call MPI_Irecv(buffer, int(bytes, fint), CONSTANT(MPI_BYTE), int(peer, fint), int(tag, fint), &
                   channel%comm, request, error)
    start_receive = int(error, c_int)
  end function

  ! The request is found by its handle, so that it does not matter whether an MPI counts from 0 or from 1.
  recursive integer(c_int) function end_any_request(opened, count, places, block, index) bind(c, name="")
    type(c_ptr), value :: opened, places
    integer(c_int), value :: count, block
    integer(c_int), intent(inout) :: index
    HANDLE_TYPE(MPI_Request), pointer, contiguous :: requests(:)
    STATUS_TYPE :: status
    logical(fint) :: is_done
    integer(fint) :: found, error
    associate (unused => c_associated(opened) .or. block == 0) ! Time is never simulated here.
    end associate
    call c_f_pointer(places, requests, [count])
    call MPI_Testany(int(count, fint), requests, found, is_done, status, error)
    if (is_done) index = int(findloc(NUMBER(requests), NUMBER(MPI_REQUEST_NULL), 1) - 1, c_int)
    end_any_request = int(error, c_int)
  end function

  recursive integer(c_int) function cancel_receive(opened, place) bind(c, name="")
    type(c_ptr), value :: opened, place
    HANDLE_TYPE(MPI_Request), pointer :: request
    integer(fint) :: error
    associate (unused => opened)
    end associate
    call c_f_pointer(place, request)
    call MPI_Cancel(request, error)
    if (error == MPI_SUCCESS) call MPI_Request_free(request, error)
    cancel_receive = int(error, c_int)
  end function

  recursive subroutine close_channel(opened) bind(c, name="")
    type(c_ptr), value :: opened
    type(mpi_channel), pointer :: channel, other
    integer(fint) :: error
    call c_f_pointer(opened, channel)
    call lock(mutex)
    if (associated(newest, channel)) newest => channel%older
    other => newest
    do while (associated(other))
      if (associated(other%older, channel)) other%older => channel%older
      other => other%older
    end do
    call unlock(mutex)
    call MPI_Comm_free(channel%comm, error)
    if (channel%has_session) call end_session(channel%session)
    deallocate (channel)
  end subroutine

  recursive integer(c_int) function progress(opened) bind(c, name="")
    type(c_ptr), value :: opened
    type(mpi_channel), pointer :: channel
    STATUS_TYPE :: status
    logical(fint) :: has_message
    integer(fint) :: error
    call c_f_pointer(opened, channel)
    call MPI_Iprobe(CONSTANT(MPI_ANY_SOURCE), CONSTANT(MPI_ANY_TAG), &
                    channel%comm, has_message, status, error)
    progress = int(error, c_int)
  end function

  recursive subroutine error_string(code, text, capacity) bind(c, name="")
    integer(c_int), value :: code
    character(kind=c_char), intent(inout) :: text(*)
    integer(c_size_t), value :: capacity
    character(MPI_MAX_ERROR_STRING) :: words
    integer(fint) :: length, error
    integer(c_size_t) :: i, letters
    if (capacity == 0) return
    length = 0
    call MPI_Error_string(int(code, fint), words, length, error)
    letters = min(int(length, c_size_t), capacity - 1)
    do i = 1, letters
      text(i) = words(i:i)
    end do
    text(letters + 1) = c_null_char
  end subroutine
end module
#endif
