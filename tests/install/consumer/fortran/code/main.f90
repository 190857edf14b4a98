program main
  use gossamer
  use training, only: train
  implicit none
  call train()
  if (len(goss_last_error()) == 0) error stop "no message"
end program
