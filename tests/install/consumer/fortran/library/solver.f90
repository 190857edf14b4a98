program solver
  use learner
  use gossamer
  implicit none
  type(network) :: net
  call train(net)
  if (goss_comm_size(net%comm) /= 2) error stop "not two ranks"
  call goss_comm_destroy(net%comm)
end program
