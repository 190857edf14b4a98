! goss_average and goss_iaverage against means that every rank computes by itself, mistakes of one rank, and minima,
! maxima and integers in goss_comm_allreduce. Needs no MPI, but three ranks.
program fortran_average
  use, intrinsic :: iso_c_binding
  use, intrinsic :: ieee_arithmetic, only: ieee_value, ieee_quiet_nan
  use gossamer
  implicit none
  integer, parameter :: ranks = 3
  type :: layer
    real(c_float), allocatable :: weights(:, :)
    real(c_double) :: bias(4), scale
  end type
  type(goss_comm) :: comm
  type(goss_tensor) :: tensors(4)
  type(layer), target :: layers(4)
  real(c_double), allocatable, target :: kernel(:, :, :, :)
  real(c_float), target :: loss
  integer :: rank, each

  call accept(goss_comm_create_env("timeout=20", comm))
  rank = goss_comm_rank(comm)
  call expect(goss_comm_size(comm) == ranks, "the number of ranks")
  allocate (layers(2)%weights(5, 3), kernel(0:1, -1:1, 2, 2))
  call accept(goss_tensor_create_all(comm, [goss_tensor_descriptor("weights", GOSS_FLOAT32, shape(layers(2)%weights)), &
                                            goss_tensor_descriptor("bias", GOSS_FLOAT64, shape(layers(2)%bias)), &
                                            goss_tensor_descriptor("kernel", GOSS_FLOAT64, shape(kernel)), &
                                            goss_tensor_descriptor("loss", GOSS_FLOAT32, [1])], tensors))
  call mistakes()
  call means([1d0, 2d0, 7d0])
  call means([0d0, 0.5d0, 3d0])
  call equal_weights()
  call ways_to_pass()
  call no_elements()
  call reductions()
  call expect(all(lbound(kernel) == [0, -1, 1, 1]), "the bounds of an array have changed")
  call accept(goss_barrier(comm))
  do each = 1, size(tensors)
    call goss_tensor_destroy(tensors(each))
  end do
  call goss_comm_destroy(comm) ! A rank that just ends counts as dead for those that are still in the barrier.
contains
  function list()
    type(goss_array) :: list(4)
    list = [goss_array(layers(2)%weights), goss_array(layers(2)%bias), goss_array(kernel), goss_array(loss)]
  end function

  ! The values of all arrays of the list, one after the other.
  function values()
    real(c_double) :: values(44)
    values = [real(layers(2)%weights, c_double), layers(2)%bias, kernel, real(loss, c_double)]
  end function

  subroutine set(values)
    real(c_double), intent(in) :: values(44)
    layers(2)%weights = reshape(real(values(:15), c_float), shape(layers(2)%weights))
    layers(2)%bias = values(16:19)
    kernel = reshape(values(20:43), shape(kernel))
    loss = real(values(44), c_float)
  end subroutine

  function input_of(rank) result(values)
    integer, intent(in) :: rank
    real(c_double) :: values(44)
    integer :: i
    values = [(i + 100 * rank**2 + mod(i * rank, 7), i=1, size(values))]
  end function

  subroutine expect_mean(weights, words)
    real(c_double), intent(in) :: weights(0:ranks - 1)
    character(*), intent(in) :: words
    real(c_double) :: mean(44), error(44)
    mean = (weights(0) * input_of(0) + weights(1) * input_of(1) + weights(2) * input_of(2)) / sum(weights)
    error = abs(values() / mean - 1)
    call expect(all(error < 8 * epsilon(loss)) .and. all(error(16:43) < 8 * epsilon(mean)), words)
  end subroutine

  subroutine means(weights)
    real(c_double), intent(in) :: weights(0:ranks - 1)
    real(c_double) :: input(44)
    type(goss_samples) :: mine, plain
    type(goss_samples), target :: lasting
    type(goss_request) :: request
    input = input_of(rank)
    if (weights(rank) == 0) input = ieee_value(0d0, ieee_quiet_nan)
    call set(input)
    mine = goss_samples(weights(rank), 2d0)
    call accept(goss_average(tensors, list(), mine, plain))
    call expect_mean(weights, "a weighted mean")
    call expect(plain%weight == sum(weights) .and. plain%loss == 2, "the sum of the weights")

    call set(input)
    call accept(goss_iaverage(tensors, list(), request, mine, lasting))
    call accept(goss_wait(request))
    call expect_mean(weights, "a weighted mean that does not block")
    call expect(lasting%weight == sum(weights), "the sum of the weights after goss_wait")
  end subroutine

  subroutine equal_weights()
    type(goss_array) :: arrays(4)
    type(goss_request) :: requests(2)
    arrays = list()
    call set(input_of(rank))
    call accept(goss_average(tensors, arrays))
    call expect_mean([1d0, 1d0, 1d0], "a mean without weights")
    call set(input_of(rank))
    call accept(goss_iaverage(tensors(1::2), arrays(1::2), requests(1)))
    call accept(goss_iaverage(tensors(2::2), arrays(2::2), requests(2)))
    call accept(goss_wait(requests(2)))
    call accept(goss_wait(requests(1)))
    call expect_mean([1d0, 1d0, 1d0], "two means in flight, of sections of the lists")
  end subroutine

  ! The arrays are local, so an optimiser would keep their old values if it did not expect the call to change them.
  subroutine ways_to_pass()
    real(c_double), target :: table(4, 4)
    real(c_double), pointer :: column(:)
    real(c_float), target :: first, second
    type(goss_request) :: request
    integer(c_int) :: status
    first = rank
    status = goss_average(tensors(4:4), [goss_array(first)])
    call expect(status == GOSS_OK .and. abs(first - 1) < 1e-6, "a local scalar")
    second = rank
    status = goss_iaverage(tensors(4:4), [goss_array(second)], request)
    if (status == GOSS_OK) status = goss_wait(request)
    call expect(status == GOSS_OK .and. abs(second - 1) < 1e-6, "a local scalar after goss_wait")
    table = rank
    call accept(goss_iaverage(tensors(2:2), [goss_array(table(:, 1))], request))
    call accept(goss_wait(request))
    column => table(:, 2)
    call accept(goss_average(tensors(2:2), [goss_array(column)]))
    call shaped(table(:, 3:3))
    call expect(all(abs(table(:, :3) - 1) < 1d-14) .and. all(table(:, 4) == rank), "columns of a table")
  end subroutine

  subroutine shaped(data)
    real(c_double), intent(inout), target :: data(:, :)
    call accept(goss_average(tensors(2:2), [goss_array(data)]))
  end subroutine

  subroutine mistakes()
    real(c_double), target :: wide(8)
    real(c_float), target :: single(4)
    complex(c_double), target :: waves(4)
    real(c_double), pointer :: scales(:)
    type(goss_array) :: arrays(4), never_set
    call set(input_of(rank))
    call instead_of_bias(goss_array(single), "is real(4), but its tensor GOSS_FLOAT64")
    call instead_of_bias(goss_array(wide(:3)), "has 3 values, but its tensor 4")
    call instead_of_bias(goss_array(wide), "has 8 values, but its tensor 4")
    call instead_of_bias(goss_array(wide(::2)), "is a section with holes")
    call instead_of_bias(goss_array(wide(4:1:-1)), "is a section with holes")
    call instead_of_bias(goss_array(layers%scale), "is a section with holes")
    call instead_of_bias(goss_array(waves%re), "is a section with holes")
    scales => layers%scale
    call instead_of_bias(goss_array(scales), "is a section with holes")
    scales => null()
    call instead_of_bias(goss_array(scales), "has no memory")
    call instead_of_bias(never_set, "has no memory")
    arrays = list()
    call on_rank_1(arrays(:3), "3 arrays for 4 tensors")
    call on_rank_1([arrays, arrays], "8 arrays for 4 tensors")
  end subroutine

  subroutine instead_of_bias(wrong, words)
    type(goss_array), intent(in) :: wrong
    character(*), intent(in) :: words
    type(goss_array) :: arrays(4)
    arrays = list()
    arrays(2) = wrong
    call on_rank_1(arrays, "array 2 of the list " // words)
  end subroutine

  ! Rank 1 passes a wrong list. All ranks must get an error, and nothing may change.
  recursive subroutine on_rank_1(wrong, words)
    type(goss_array), intent(in) :: wrong(:)
    character(*), intent(in) :: words
    type(goss_array), allocatable :: arrays(:)
    type(goss_request) :: request
    type(goss_samples), target :: total
    integer(c_int) :: status
    integer :: turn
    if (rank == 1) allocate (arrays, source=wrong)
    if (rank /= 1) allocate (arrays(4), source=list())
    total%weight = 5
    do turn = 1, 2
      if (turn == 1) status = goss_average(tensors, arrays, all=total)
      if (turn == 2) status = goss_iaverage(tensors, arrays, request, all=total)
      if (turn == 2 .and. rank /= 1 .and. status == GOSS_OK) status = goss_wait(request)
      call expect(status == GOSS_ERR_ARGUMENT, "not refused: " // words)
      if (rank == 1) call expect(index(goss_last_error(), words) > 0, goss_last_error())
      if (rank /= 1) call expect(index(goss_last_error(), "rank 1") > 0, goss_last_error())
      call expect(all(values() == input_of(rank)) .and. total%weight == 5, "changed in spite of: " // words)
    end do
  end subroutine

  subroutine no_elements()
    type(goss_tensor) :: empty
    real(c_float), target :: table(2, 2)
    call accept(goss_tensor_create(comm, "empty", GOSS_FLOAT32, [2, 0], empty))
    loss = rank
    call expect(goss_average([empty, tensors(4)], [goss_array(table(:, :rank / 2)), goss_array(loss)]) == &
                GOSS_ERR_ARGUMENT, "not refused: values for a tensor without elements")
    call accept(goss_average([empty, tensors(4)], [goss_array(table(:, :0)), goss_array(loss)]))
    call expect(abs(loss - 1) < 1e-6, "a mean beside an array without elements")
  end subroutine

  subroutine reductions()
    integer(c_int64_t), parameter :: large = 2_c_int64_t**60 ! A double cannot tell this from its neighbours.
    integer(c_int32_t) :: atoms, table(2, 3)
    integer(c_int64_t) :: cells, pair(2)
    real(c_float) :: speeds(2)
    real(c_double) :: time_step
    atoms = 2**24 + rank
    call accept(goss_comm_allreduce(comm, atoms, GOSS_SUM))
    call expect(atoms == 3 * 2**24 + 3, "a sum of an integer")
    cells = large + rank
    call accept(goss_comm_allreduce(comm, cells, GOSS_MAX))
    call expect(cells == large + 2, "a maximum of a long integer")
    pair = [large + rank, -large - rank]
    call accept(goss_comm_allreduce(comm, pair, GOSS_SUM, codec="identity"))
    call expect(all(pair == [3 * large + 3, -3 * large - 3]), "sums of long integers")
    table = 7
    table(1, :) = [rank, -rank, abs(rank - 1)]
    call accept(goss_comm_allreduce(comm, table(1, :), GOSS_MIN))
    call expect(all(table(1, :) == [0, -2, 0]) .and. all(table(2, :) == 7), "minima of a section with holes")
    speeds = [rank, -rank]
    call accept(goss_comm_allreduce(comm, speeds, GOSS_MAX))
    call expect(all(speeds == [2, 0]), "maxima of reals")
    time_step = 1d0 / (rank + 1)
    call accept(goss_comm_allreduce(comm, time_step, GOSS_MIN))
    call expect(time_step == 1d0 / 3, "a minimum of a double")
    call expect(goss_comm_allreduce(comm, atoms, GOSS_MEAN) /= GOSS_OK, "integers have a mean")
  end subroutine

  subroutine accept(status)
    integer(c_int), intent(in) :: status
    if (status /= GOSS_OK) call expect(.false., goss_last_error())
  end subroutine

  subroutine expect(condition, words)
    logical, intent(in) :: condition
    character(*), intent(in) :: words
    if (condition) return
    print "(a, i0, 2a)", "rank ", rank, ": ", words
    error stop 1
  end subroutine
end program
