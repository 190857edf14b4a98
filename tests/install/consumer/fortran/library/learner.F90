module learner
  use gossamer, only: goss_comm
  implicit none
  private
  public :: train
  type, public :: network
    type(goss_comm) :: comm
  end type
contains
  subroutine train(net)
    use gossamer
    type(network), intent(inout) :: net
    real :: gradient(3)
    call goss_or_stop(goss_comm_create_env("", net%comm))
    gradient = 2 * goss_comm_rank(net%comm)
    call goss_allreduce_arrays(net%comm, gradient)
    if (any(nint(gradient) /= 1)) error stop "another mean"
#ifndef WITHOUT_DESCRIPTORS
    block ! Flags for coarrays change the layout of this type.
      type(goss_tensor_descriptor) :: wanted(2)
      type(goss_tensor) :: tensors(2)
      wanted(1) = goss_tensor_descriptor("weights", GOSS_FLOAT32, [2, 2], "int8")
      wanted(2) = goss_tensor_descriptor("bias", GOSS_FLOAT32, [3], "identity")
      call goss_or_stop(goss_tensor_create_all(net%comm, wanted, tensors))
      call goss_or_stop(goss_allreduce(tensors(2), gradient, GOSS_SUM))
      if (any(nint(gradient) /= 2)) error stop "another sum"
      call goss_tensor_destroy(tensors(1))
      call goss_tensor_destroy(tensors(2))
    end block
#endif
  end subroutine
end module
