! What settings.c does, in Fortran.
program settings
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  type(goss_comm) :: comm
  type(goss_tensor) :: tensor
  real(c_float) :: model(0:4095)
  character(200) :: config
  character(:), allocatable :: text
  integer :: i, j, step

  do i = 1, command_argument_count()
    call get_command_argument(i, config)
    model = 0
    call goss_or_stop(goss_comm_create_env(config, comm))
    call goss_or_stop(goss_comm_describe(comm, text))
    call goss_or_stop(goss_tensor_create(comm, "model", GOSS_FLOAT32, shape(model), tensor))
    call goss_or_stop(goss_mix_flush(tensor))
    call goss_or_stop(goss_mix(tensor, model))
    do step = 1, 30
      model = model + [(real(mod(j * (goss_comm_rank(comm) + 1), 101), c_float), j = 0, 4095)]
      call goss_or_stop(goss_mix(tensor, model))
    end do
    print "(a, /, a, es15.8)", text, "result: ", model(77)
    call goss_tensor_destroy(tensor)
    call goss_comm_destroy(comm)
  end do
end program
