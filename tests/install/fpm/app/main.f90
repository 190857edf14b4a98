program main
  use gossamer
  implicit none
  type(goss_comm) :: comm
  type(goss_samples) :: everybodys
  real :: gradient(3, 2) = 1
  call goss_or_stop(goss_comm_create_env("", comm))
  call goss_allreduce_arrays(comm, gradient, mine=goss_samples(5, 2), all=everybodys)
  if (nint(everybodys%weight) /= 5 .or. nint(everybodys%loss) /= 2) error stop "wrong samples"
  call goss_comm_destroy(comm)
end program
