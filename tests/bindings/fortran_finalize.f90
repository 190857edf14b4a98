! Under transport=mpi the progress thread calls the Fortran functions, and MPI_Finalize may come before the end of the
! communicator.
program fortran_finalize
  use gossamer
  use gossamer_mpi
  use mpi
  implicit none
  integer, parameter :: elements = 500000
  type(goss_comm) :: comm
  type(goss_tensor) :: tensor
  type(goss_request) :: request
  real(4), asynchronous, allocatable :: values(:)
  integer :: level, rank, ranks, error

  call MPI_Init_thread(MPI_THREAD_MULTIPLE, level, error)
  call MPI_Comm_rank(MPI_COMM_WORLD, rank, error)
  call MPI_Comm_size(MPI_COMM_WORLD, ranks, error)
  call check(goss_comm_create(MPI_COMM_WORLD, "transport=mpi node=off", comm))
  call check(goss_tensor_create(comm, "values", GOSS_FLOAT32, [elements], tensor))
  allocate (values(elements), source=1.0)
  call check(goss_iallreduce(tensor, values, GOSS_SUM, request))
  if (rank /= 0) call check(goss_wait(request))
  call MPI_Barrier(MPI_COMM_WORLD, error)
  if (rank == 0) call check(goss_wait(request))
  if (any(nint(values) /= ranks)) error stop "a wrong sum"
  call MPI_Finalize(error)
  if (goss_barrier(comm) /= GOSS_ERR_SYSTEM) error stop "a barrier after MPI_Finalize"
  if (index(goss_last_error(), "MPI_Finalize") == 0) error stop goss_last_error()
  call goss_tensor_destroy(tensor)
  call goss_comm_destroy(comm)
contains
  subroutine check(status)
    integer, intent(in) :: status
    if (status /= GOSS_OK) error stop goss_last_error()
  end subroutine
end program
