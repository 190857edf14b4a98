! The ranks 0 and 1 have their numbers in all layers, which are no `target`.
program layers_in_a_list
  use mpi_f08
  use gossamer
  use gossamer_mpi
  implicit none
  type :: layer
    real, allocatable :: weights(:, :), bias(:)
  end type
  type(goss_comm) :: comm
  type(layer) :: layers(20)
  integer :: i
  call MPI_Init()
  call goss_or_stop(goss_comm_create(MPI_COMM_WORLD, "", comm))
  do i = 1, size(layers)
    allocate (layers(i)%weights(i, 3), source=real(goss_comm_rank(comm)))
    allocate (layers(i)%bias(i), source=real(goss_comm_rank(comm)))
  end do
  call average(comm, layers)
  do i = 1, size(layers)
    if (any(layers(i)%weights /= 0.5) .or. any(layers(i)%bias /= 0.5)) error stop "wrong mean"
  end do
  call goss_comm_destroy(comm)
  call MPI_Finalize()
contains
  EXAMPLE
end program
