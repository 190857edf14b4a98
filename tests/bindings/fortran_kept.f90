! A list that the program keeps while one of its arrays moves is refused, and a list whose arrays stay is not. Needs no
! MPI: one rank.
program fortran_kept
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  integer, parameter :: sizes(*) = [2, 7, 10, 40, 150, 400, 3000] ! 16 bytes to 36 MB: each way in which glibc allocates
  type(goss_comm) :: comm
  integer :: i
  call goss_or_stop(goss_comm_create_env("", comm))
  do i = 1, size(sizes)
    call keep(sizes(i))
  end do
  call goss_comm_destroy(comm)
contains
  subroutine keep(n)
    integer, intent(in) :: n
    real(c_float), allocatable, target :: gradient(:, :), moved(:, :)
    type(goss_tensor) :: tensors(1)
    type(goss_array) :: list(1)
    integer(c_int) :: status
    allocate (gradient(n, n), source=1._c_float)
    call goss_or_stop(goss_tensor_create(comm, "gradient", GOSS_FLOAT32, shape(gradient), tensors(1)))
    list(1) = goss_array(gradient)
    call goss_or_stop(goss_average(tensors, list))
    call goss_allreduce_arrays(comm, list)
    allocate (moved(n, n), source=2._c_float)
    call move_alloc(moved, gradient) ! as gfortran does in gradient = matmul(a, b)
    call expect_refusal(goss_average(tensors, list), n)
    allocate (moved(n, n), source=3._c_float) ! a new owner for the memory
    call goss_allreduce_arrays(comm, list, status=status)
    call expect_refusal(status, n)
    call goss_or_stop(goss_average(tensors, [goss_array(gradient)]))
    call goss_or_stop(goss_average(tensors, [goss_array(moved)]))
    call goss_tensor_destroy(tensors(1))
  end subroutine

  subroutine expect_refusal(status, n)
    integer(c_int), intent(in) :: status
    integer, intent(in) :: n
    if (status == GOSS_ERR_ARGUMENT .and. index(goss_last_error(), "array 1 of the list has been freed") > 0) return
    print "(a, i0, a, i0)", "a freed matrix of order ", n, " gives the status ", status
    error stop 1
  end subroutine
end program
