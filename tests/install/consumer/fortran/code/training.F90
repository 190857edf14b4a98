module training
  use gossamer
#ifdef WITH_MPI
  use gossamer_mpi
  use mpi_f08, only: MPI_COMM_NULL
#endif
  implicit none
contains
  subroutine train()
    type(goss_comm) :: comm
    type(goss_tensor) :: tensor
    if (goss_tensor_create(comm, "t", GOSS_FLOAT32, [2, 3], tensor) /= GOSS_ERR_ARGUMENT) error stop "no communicator"
#ifdef WITH_MPI
    if (goss_comm_create(MPI_COMM_NULL, "", comm) /= GOSS_ERR_ARGUMENT) error stop "MPI_COMM_NULL was accepted"
#endif
  end subroutine
end module
