! Every codec in a simulation that is compiled, as many are, to stop at its own invalid operations, divisions by zero and
! overflows: -ffpe-trap=invalid,zero,overflow. Needs no MPI: one rank.
program fortran_traps
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  interface
    type(c_ptr) function goss_codec_name(number) bind(c)
      import
      integer(c_int), value :: number
    end function
    integer(c_size_t) function strlen(text) bind(c)
      import
      type(c_ptr), value :: text
    end function
  end interface
  type(goss_comm) :: comm
  type(goss_tensor) :: layer
  real(c_float) :: gradient(100, 100)
  character(:), allocatable :: codec
  integer(c_int) :: i
  call check(goss_comm_create_env("", comm))
  i = 0
  do while (c_associated(goss_codec_name(i)))
    codec = text_of(goss_codec_name(i))
    call check(goss_tensor_create(comm, codec, GOSS_FLOAT32, shape(gradient), layer, codec=codec))
    gradient = 0 ! a layer that this step has not used
    call check(goss_allreduce(layer, gradient, GOSS_MEAN))
    call random_number(gradient)
    call check(goss_allreduce(layer, gradient, GOSS_MEAN))
    call goss_tensor_destroy(layer)
    i = i + 1
  end do
  gradient = 1e10
  call goss_allreduce_arrays(comm, gradient, mine=goss_samples(1d30, 0))
  if (any(abs(gradient - 1e10) > 1e4)) error stop "a large weight changes the mean"
  if (i < 10) error stop "there are more codecs"
  call goss_comm_destroy(comm)
contains
  subroutine check(status)
    integer(c_int), intent(in) :: status
    if (status == GOSS_OK) return
    print "(3a)", codec, ": ", goss_last_error()
    error stop 1
  end subroutine
  function text_of(string) result(text)
    type(c_ptr), intent(in) :: string
    character(:), allocatable :: text
    character(kind=c_char), pointer :: letters(:)
    call c_f_pointer(string, letters, [strlen(string)])
    allocate (character(size(letters)) :: text)
    text = transfer(letters, text)
  end function
end program
