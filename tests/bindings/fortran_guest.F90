! The program's own MPI beside Gossamer, on two ranks. MPI's integers have their kind, for -fdefault-integer-8.
! - Rank 0 has a large strided message in flight during an average, which rank 1 joins only when it has that message.
! - The program destroys one communicator in a callback of MPI_Finalize, and another after MPI_Finalize.
! - With -DSESSION the program has a session instead of MPI_Init, and ends the session before the communicators.
!   The second communicator then lasts until the exit.
module guest
  use gossamer
  use mpi_f08
  implicit none
  integer, parameter :: fint = MPI_INTEGER_KIND
  type(goss_comm) :: comms(2)
contains
  subroutine destroy(self, key, attribute, extra, error)
    type(MPI_Comm) :: self
    integer(fint) :: key, error
    integer(MPI_ADDRESS_KIND) :: attribute, extra
    call goss_comm_destroy(comms(1))
    error = MPI_SUCCESS
  end subroutine
end module

program fortran_guest
  use gossamer_mpi
  use guest
  implicit none
  integer(fint), parameter :: cells = 1000000, zero = 0, one = 1, two = 2
  real(8), allocatable, asynchronous :: field(:)
  real(8) :: gradient(1000)
  type(MPI_Comm) :: world
  type(MPI_Datatype) :: halo
  type(MPI_Request) :: request
  integer(fint) :: rank
#ifdef SESSION
  type(MPI_Session) :: session
  type(MPI_Group) :: group
  call MPI_Session_init(MPI_INFO_NULL, MPI_ERRORS_ARE_FATAL, session)
  call MPI_Group_from_session_pset(session, "mpi://WORLD", group)
  call MPI_Comm_create_from_group(group, "guest", MPI_INFO_NULL, MPI_ERRORS_ARE_FATAL, world)
  call MPI_Group_free(group)
#else
  integer(fint) :: key
  call MPI_Init()
  world = MPI_COMM_WORLD
#endif
  call MPI_Comm_rank(world, rank)
  call goss_or_stop(goss_comm_create(world%MPI_VAL, "timeout=20", comms(1)))
  call goss_or_stop(goss_comm_create(int(world%MPI_VAL), "timeout=20", comms(2)))

  allocate (field(2 * cells), source=real(rank, 8))
  call MPI_Type_vector(cells, one, two, MPI_REAL8, halo)
  call MPI_Type_commit(halo)
  call MPI_Barrier(world)
  if (rank == 0) call MPI_Isend(field, one, halo, one, zero, world, request)
  if (rank == 1) call MPI_Recv(field, one, halo, zero, zero, world, MPI_STATUS_IGNORE)
  gradient = rank
  call goss_allreduce_arrays(comms(1), gradient)
  if (rank == 0) call MPI_Wait(request, MPI_STATUS_IGNORE)
  if (any(nint(2 * gradient) /= 1)) error stop "a wrong mean"
  if (any(nint(field(::2)) /= 0) .or. any(nint(field(2::2)) /= rank)) error stop "a wrong halo"
  call MPI_Type_free(halo)

#ifdef SESSION
  call MPI_Comm_free(world)
  call MPI_Session_finalize(session)
  call goss_allreduce_arrays(comms(1), gradient, op=GOSS_SUM)
  if (any(nint(gradient) /= 1)) error stop "a wrong sum after the session"
  call goss_comm_destroy(comms(1))
#else
  call MPI_Comm_create_keyval(MPI_COMM_NULL_COPY_FN, destroy, key, 0_MPI_ADDRESS_KIND)
  call MPI_Comm_set_attr(MPI_COMM_SELF, key, 0_MPI_ADDRESS_KIND)
  call MPI_Finalize()
  call goss_comm_destroy(comms(2))
#endif
end program
