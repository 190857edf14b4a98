! A simulation that trains its surrogate while it runs: every rank computes how heat spreads in a rod of its own, and all
! ranks together train a small network to foresee ten time steps at once. One call averages the gradients.
!
!   mpirun -n 4 ./heat_surrogate           or with another codec than int8: ./heat_surrogate bf16
!   mpirun -n 4 ./heat_surrogate --outer   for slow networks: ranks step alone, and exchange in every 30th step
program heat_surrogate
  use mpi_f08
  use gossamer
  use gossamer_mpi
  implicit none

  integer, parameter :: cells = 400, reach = 5, inputs = 2 * reach + 2, hidden = 24, updates = 3000
  real, parameter :: diffusion = 0.2, rate = 2e-3
  type(goss_comm) :: comm
  type(goss_tensor) :: layers(2) ! only for outer steps
  real :: gradient1(hidden, inputs), gradient2(hidden)
  real :: weights1(hidden, inputs), weights2(hidden), moments1(hidden, inputs, 2), moments2(hidden, 2)
  real :: rod(0:cells + 1), before(0:cells + 1), error, unchanged
  character(100) :: codec, config
  logical :: outer
  integer :: rank, update
  integer :: samples ! of which the gradients are the mean: this rank's weight in the average

  call MPI_Init()
  codec = "int8"
  if (command_argument_count() > 0) call get_command_argument(1, codec)
  config = "min_compress=100 codec=" // trim(codec) ! The second layer has less than 100 values, and travels exactly.
  outer = codec == "--outer"
  if (outer) config = "min_compress=0 mixing=mean every=30 outer=adaptive"
  call goss_or_stop(goss_comm_create(MPI_COMM_WORLD, config, comm))
  rank = goss_comm_rank(comm)
  if (outer) call goss_or_stop(goss_tensor_create_all(comm, &
    [goss_tensor_descriptor("first layer", GOSS_FLOAT32, shape(weights1), "int4"), &
     goss_tensor_descriptor("second layer", GOSS_FLOAT32, shape(weights2), "identity")], layers))

  call random_init(repeatable=.true., image_distinct=.false.)
  call random_number(weights1)
  call random_number(weights2)
  weights1 = (weights1 - 0.5) / sqrt(real(inputs))
  weights2 = (weights2 - 0.5) / sqrt(real(hidden))
  moments1 = 0
  moments2 = 0
  call heat(rod)
  before = rod
  call spread_heat(rod)

  error = 0
  unchanged = 0
  if (rank == 0) print "(a)", " update   error of the surrogate (%; 100: as good as 'nothing changes')"
  do update = 1, updates
    call learn(before, rod)
    if (.not. outer) call goss_allreduce_arrays(comm, gradient1, gradient2, mine=goss_samples(weight=samples))
    if (mod(update, 20) == 0) call heat(rod)
    before = rod
    call spread_heat(rod)
    call adam(weights1, gradient1, moments1(:, :, 1), moments1(:, :, 2))
    call adam(weights2, gradient2, moments2(:, 1), moments2(:, 2))
    if (outer) call mix()
    if (mod(update, 500) == 0) then
      if (rank == 0) print "(i7, f10.1)", update, 100 * sqrt(error / unchanged)
      if (update < updates) error = 0
      if (update < updates) unchanged = 0
    end if
  end do
  if (outer) then ! all ranks end with one model, whatever the number of steps
    call goss_or_stop(goss_mix_flush(layers(1)))
    call goss_or_stop(goss_mix_flush(layers(2)))
    call mix()
  end if
  if (sqrt(error / unchanged) > 0.3) error stop "the surrogate has not learnt"

  call goss_tensor_destroy(layers(1))
  call goss_tensor_destroy(layers(2))
  call goss_comm_destroy(comm)
  call MPI_Finalize()
contains
  ! Returns at once 29 times of 30.
  subroutine mix()
    call goss_or_stop(goss_mix(layers(1), weights1))
    call goss_or_stop(goss_mix(layers(2), weights2))
    call goss_or_stop(goss_mix_moments(layers(1), moments1(:, :, 2)))
    call goss_or_stop(goss_mix_moments(layers(2), moments2(:, 2)))
  end subroutine

  ! Heats the rod here and there, on each rank elsewhere.
  subroutine heat(u)
    real, intent(out) :: u(0:cells + 1)
    real :: place(2)
    integer :: spot, cell
    u = 0
    do spot = 1, 20 + rank
      call random_number(place)
      cell = 1 + int(place(1) * cells)
      u(cell:min(cell + 8, cells)) = 2 * place(2) - 1
    end do
  end subroutine

  ! Ten time steps of the heat equation; the ends are kept cold.
  subroutine spread_heat(u)
    real, intent(inout) :: u(0:cells + 1)
    integer :: step
    do step = 1, 10
      u(1:cells) = u(1:cells) + diffusion * (u(0:cells - 1) - 2 * u(1:cells) + u(2:cells + 1))
    end do
  end subroutine

  ! Gradients of the mean squared error with which the network foresees `after` from `now`.
  subroutine learn(now, after)
    real, intent(in) :: now(0:cells + 1), after(0:cells + 1)
    real :: seen(inputs, cells - 2 * reach), active(hidden, cells - 2 * reach), wrong(cells - 2 * reach)
    integer :: i
    samples = size(wrong)
    do i = 1, size(wrong)
      seen(1:inputs - 1, i) = now(i:i + 2 * reach)
    end do
    seen(inputs, :) = 1
    active = tanh(matmul(weights1, seen))
    wrong = now(reach + 1:cells - reach) + matmul(weights2, active) - after(reach + 1:cells - reach)
    error = error + sum(wrong**2)
    unchanged = unchanged + sum((now(reach + 1:cells - reach) - after(reach + 1:cells - reach))**2)
    gradient2 = matmul(active, wrong) / size(wrong)
    active = (1 - active**2) * spread(weights2, 2, size(wrong)) * spread(wrong, 1, hidden)
    gradient1 = matmul(active, transpose(seen)) / size(wrong)
  end subroutine

  elemental subroutine adam(weight, gradient, mean, square)
    real, intent(inout) :: weight, mean, square
    real, intent(in) :: gradient
    mean = 0.9 * mean + 0.1 * gradient
    square = 0.999 * square + 0.001 * gradient**2
    weight = weight - rate * mean / (sqrt(square) + 1e-6)
  end subroutine
end program
