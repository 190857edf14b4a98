! goss_allreduce_arrays against means and sums that every rank computes by itself, and what the library tells about its
! calls. Needs no MPI, but three ranks. With an argument the program makes a mistake without asking for the status.
program fortran_lists
  use, intrinsic :: iso_c_binding
  use, intrinsic :: ieee_arithmetic, only: ieee_value, ieee_quiet_nan
  use gossamer
  implicit none
  type :: layer
    real, allocatable :: weights(:, :)
    real(c_double) :: scale
  end type
  type(goss_comm) :: comm
  real(c_float) :: kernel(2, 3, 4)
  real(c_double) :: bias(5), scale
  real, allocatable :: lacking(:) ! is never allocated
  integer :: rank

  call goss_or_stop(goss_comm_create_env("timeout=20", comm))
  rank = goss_comm_rank(comm)
  if (command_argument_count() > 0) then
    call goss_allreduce_arrays(comm, bias(::2))
    stop
  end if
  call means_and_sums()
  call sixteen_arrays()
  call layers_in_a_loop()
  call mistakes()
  call arrays_that_are_not_allocated()
  call numbers_in_messages()
  call default_integers()
  call goss_comm_destroy(comm)
  call goss_or_stop(goss_comm_create_env("timeout=20 node=off codec=topk:ratio=0.1 min_compress=0", &
                                         comm))
  call models()
  call exact_sums()
  call exact_arrays()
  call freed_lists()
  call no_samples()
  call reports()
  call goss_comm_destroy(comm)
contains
  ! Value number i of the arrays is i times the factor.
  subroutine set(factor)
    real(c_double), intent(in) :: factor
    integer :: i
    kernel = reshape([(real(i * factor, c_float), i=1, 24)], shape(kernel))
    bias = [(i * factor, i=25, 29)]
    scale = 30 * factor
  end subroutine

  subroutine expect_factor(factor, words)
    real(c_double), intent(in) :: factor
    character(*), intent(in) :: words
    integer :: i
    call expect(all(abs([real(kernel, c_double), bias, scale] / [(i * factor, i=1, 30)] - 1) < 1e-6), words)
  end subroutine

  subroutine means_and_sums()
    type(goss_samples) :: everybodys
    real(c_double) :: own
    integer :: samples
    own = 2**rank
    call set(own)
    call goss_allreduce_arrays(comm, kernel, bias, scale)
    call expect_factor(7 / 3._c_double, "a mean")
    call set(own)
    call goss_allreduce_arrays(comm, scale, bias, kernel, op=GOSS_SUM, all=everybodys)
    call expect_factor(7._c_double, "a sum")
    call expect(nint(everybodys%weight) == 3, "the total of the default weights")
    samples = 3 * rank - rank / 2 ! 0, 3 and 5
    if (rank == 0) own = ieee_value(own, ieee_quiet_nan)
    call set(own)
    call goss_allreduce_arrays(comm, kernel, bias, scale, mine=goss_samples(samples, 10. * rank), all=everybodys)
    call expect_factor((3 * 2 + 5 * 4) / 8._c_double, "a weighted mean")
    call expect(nint(everybodys%weight) == 8 .and. abs(everybodys%loss - 130 / 8.) < 1e-12, "the total and the loss")
  end subroutine

  subroutine sixteen_arrays()
    real :: t(2, 16)
    type(layer) :: layers(3)
    integer :: i
    t = spread([(i + rank, i=1, 16)], 1, 2)
    call goss_allreduce_arrays(comm, t(:, 1), t(:, 2), t(:, 3), t(:, 4), t(:, 5), t(:, 6), t(:, 7), t(:, 8), t(:, 9), &
                               t(:, 10), t(:, 11), t(:, 12), t(:, 13), t(:, 14), t(:, 15), t(:, 16), op=GOSS_SUM)
    call expect(all(nint(t) == spread([(3 * i + 3, i=1, 16)], 1, 2)), "sixteen arrays")
    allocate (layers(1)%weights(2, 0:-1))
    call goss_or_stop(goss_comm_allreduce(comm, layers(1)%weights, GOSS_SUM))
    call goss_allreduce_arrays(comm, t(:, 1), layers(1)%weights, layers(2)%weights, op=GOSS_SUM)
    call expect(all(nint(t(:, 1)) == 18), "beside an empty array and an array that is not allocated")
  end subroutine

  subroutine layers_in_a_loop()
    type(layer) :: layers(20)
    integer :: i
    do i = 1, size(layers)
      allocate (layers(i)%weights(i, 2), source=real(i * rank))
    end do
    call average(layers)
    call expect(all([(all(abs(layers(i)%weights - i) < 1e-5), i=1, size(layers))]), "a list of layers")
  end subroutine

  subroutine average(layers)
    type(layer), intent(inout), target :: layers(:)
    integer :: i
    call goss_allreduce_arrays(comm, [(goss_array(layers(i)%weights), i=1, size(layers))])
  end subroutine

  ! Only rank 1 makes the mistakes.
  subroutine mistakes()
    real(c_double), target :: wide(10)
    integer(c_int) :: status
    integer(c_int32_t) :: number
    call set(1._c_double + rank)
    wide = 1
    number = 1
    if (rank == 1) call goss_allreduce_arrays(comm, kernel, wide(::2), scale, status=status)
    if (rank /= 1) call goss_allreduce_arrays(comm, kernel, bias, scale, status=status)
    call expect_refusal(status, "array 2 of the list is a section with holes")
    call goss_allreduce_arrays(comm, [goss_array(wide(:merge(10, 5, rank == 1):merge(2, 1, rank == 1)))], status=status)
    call expect_refusal(status, "array 1 of the list is a section with holes")
    if (rank == 1) call goss_allreduce_arrays(comm, bias, number, status=status)
    if (rank /= 1) call goss_allreduce_arrays(comm, bias, kernel(1, 1, 1), status=status)
    call expect_refusal(status, "array 2 of the list is neither real(4) nor real(8)")
    call unsized(bias)
    call expect_factor(1._c_double + rank, "a refused call has changed an array")
  end subroutine

  subroutine expect_refusal(status, words)
    integer(c_int), intent(in) :: status
    character(*), intent(in) :: words
    call expect(status == GOSS_ERR_ARGUMENT, "not refused: " // words)
    if (rank == 1) call expect(index(goss_last_error(), words) > 0, goss_last_error())
    if (rank /= 1) call expect(index(goss_last_error(), "rank 1") > 0, goss_last_error())
  end subroutine

  subroutine unsized(data)
    real(c_double), intent(inout) :: data(*)
    integer(c_int) :: status
    call goss_allreduce_arrays(comm, data, status=status)
    call expect(status == GOSS_ERR_ARGUMENT .and. index(goss_last_error(), "array(*)") > 0, goss_last_error())
    status = goss_comm_allreduce(comm, data, GOSS_SUM)
    call expect(status == GOSS_ERR_ARGUMENT .and. index(goss_last_error(), "array(*)") > 0, goss_last_error())
  end subroutine

  subroutine arrays_that_are_not_allocated()
    real(c_float), allocatable, save :: hydrogen(:), oxygen(:)
    integer(c_size_t), allocatable :: counts(:)
    integer(c_int) :: status
    integer :: round
    do round = 1, 2 ! The list is new, and then known.
      if (rank == 1) allocate (oxygen(3), source=100._c_float)
      if (rank /= 1) allocate (hydrogen(3), source=1._c_float)
      call goss_allreduce_arrays(comm, scale, hydrogen, oxygen, status=status)
      call expect(status == GOSS_ERR_MISMATCH, "hydrogen is averaged with oxygen")
      call expect_words("array 2 of the list is 3 float32 on rank 0 and missing on rank 1")
      if (rank /= 1) call move_alloc(hydrogen, oxygen)
      call goss_allreduce_arrays(comm, scale, hydrogen, oxygen)
      call expect(all(nint(oxygen) == 34), "the mean of an array after an array that all ranks lack")
      deallocate (oxygen)
    end do
    call goss_or_stop(goss_comm_allgather(comm, bias(:rank), hydrogen, counts))
    call expect(all(counts == [0, 1, 2]), "the counts beside an array that is not allocated")
  end subroutine

  subroutine numbers_in_messages()
    real(c_double), target :: t(2, 11)
    type(goss_tensor), allocatable :: tensors(:)
    type(goss_tensor) :: own(1)
    character(:), allocatable :: text
    integer(c_int) :: status
    integer :: i
    t = 0
    if (rank == 2) t(1, 10) = ieee_value(t(1, 10), ieee_quiet_nan)
    call goss_allreduce_arrays(comm, [(goss_array(t(:, i)), i=1, 11)], status=status)
    call expect_words("rank 2 to 'array 10 of the list of model 0, ")
    call goss_or_stop(goss_tensors_of_arrays(comm, [(goss_array(t(:, i)), i=1, 11)], tensors))
    status = goss_average(tensors, [(goss_array(t(:, i)), i=1, 11)])
    call expect_words("rank 2 to 'array 10 of the list of model 0, ")
    call goss_or_stop(goss_comm_describe(comm, text))
    call expect(index(text, "'array 11 of the list") > 0 .and. index(text, "'array 0") == 0, text)
    call goss_allreduce_arrays(comm, bias, lacking, t(:, 10), status=status)
    call expect_words("rank 2 to 'array 3 of the list of model 0, ")
    call goss_allreduce_arrays(comm, bias, lacking, t(1, :), status=status)
    call expect_words("array 3 of the list is a section with holes")
    call goss_allreduce_arrays(comm, scale, bias(:1 + rank), status=status)
    call expect_words("array 2 of the list is 1 float64 on rank 0")
    status = goss_average(tensors([1, 2 + rank]), [goss_array(t(:, 1)), goss_array(t(:, 2))])
    call expect_words("tensor 2 of the list is 'array 2 of the list")
    call goss_or_stop(goss_tensor_create(comm, "arrays[0]", GOSS_FLOAT64, [2], own(1)))
    status = goss_average(own, [goss_array(t(:, 10))])
    call expect_words("rank 2 to 'arrays[0]' has NaN")
    call goss_tensor_destroy(own(1))
  end subroutine

  subroutine expect_words(words)
    character(*), intent(in) :: words
    call expect(index(goss_last_error(), words) > 0, goss_last_error() // " lacks: " // words)
  end subroutine

  ! These have 8 bytes under -fdefault-integer-8.
  subroutine default_integers()
    type(goss_tensor) :: tensor, sharded, several(1)
    real(c_double) :: whole(2, 3), spaced(4, 3), own(2, 1)
    integer :: root
    call goss_or_stop(goss_tensor_create(comm, "bias", GOSS_FLOAT64, shape(bias), tensor))
    call goss_or_stop(goss_tensor_set_priority(tensor, 2))
    bias = rank
    call goss_or_stop(goss_broadcast(tensor, bias, 2))
    root = rank
    call goss_or_stop(goss_comm_broadcast(comm, root, 1))
    call expect(all(nint(bias) == 2) .and. root == 1, "broadcasts")
    call goss_or_stop(goss_tensor_create_all(comm, [goss_tensor_descriptor("all", GOSS_FLOAT64, shape(whole))], several))
    whole = 1
    call goss_or_stop(goss_allreduce(several(1), whole, GOSS_SUM))
    call goss_or_stop(goss_tensor_create_sharded(comm, "sharded", GOSS_FLOAT64, shape(whole), 1, sharded))
    call goss_or_stop(goss_reduce_scatter(sharded, whole, own, GOSS_SUM))
    spaced = 0
    call goss_or_stop(goss_allgather(sharded, own, spaced, stride=size(spaced, 1)))
    call expect(all(nint(spaced(:2, :)) == 9) .and. all(nint(spaced(3:, :)) == 0), "shards")
    call goss_tensor_destroy(tensor)
    call goss_tensor_destroy(sharded)
    call goss_tensor_destroy(several(1))
  end subroutine

  ! Conservation: what the codec has dropped of a sum is in the residuals of that model's tensor, and of no other.
  subroutine models()
    real(c_float), target :: gradient(30, 20)
    real(c_float) :: input(30, 20), residual(30, 20)
    type(goss_tensor), allocatable :: tensors(:)
    call random_number(input)
    gradient = input
    call goss_allreduce_arrays(comm, gradient, op=GOSS_SUM, model=7)
    call goss_or_stop(goss_tensors_of_arrays(comm, [goss_array(gradient)], tensors, model=7))
    call goss_or_stop(goss_tensor_residual(tensors(1), residual))
    call expect(any(abs(residual) > 0), "the codec has dropped nothing")
    input = input - residual
    call goss_or_stop(goss_comm_allreduce(comm, input, GOSS_SUM, codec="identity"))
    call expect(all(abs(gradient - input) < 1e-5), "the result and the residuals do not add up to the inputs")
    call goss_or_stop(goss_tensors_of_arrays(comm, [goss_array(gradient)], tensors))
    call goss_or_stop(goss_tensor_residual(tensors(1), residual))
    call expect(.not. any(abs(residual) > 0), "another model has a residual")
  end subroutine

  subroutine exact_sums()
    real(c_double) :: bins(2000)
    integer :: i
    bins = [(i, i=1, size(bins))]
    call goss_or_stop(goss_comm_allreduce(comm, bins, GOSS_SUM))
    call expect(all(nint(bins) == [(3 * i, i=1, size(bins))]), "a sum without a codec is not exact")
    call goss_or_stop(goss_comm_allreduce(comm, bins, GOSS_SUM, codec=""))
    call expect(any(nint(bins) == 0), "the communicator's codec has dropped nothing")
  end subroutine

  subroutine exact_arrays()
    real(c_double), target :: lossy(2000), bins(2000)
    type(goss_tensor), allocatable :: tensors(:)
    type(goss_stats) :: stats
    integer(c_int) :: status
    integer :: i
    bins = [(i, i=1, size(bins))]
    lossy = bins
    call goss_allreduce_arrays(comm, lossy, lacking, bins, op=GOSS_SUM, exact=[3])
    call expect(all(nint(bins) == [(3 * i, i=1, size(bins))]), "an exact array is not exact")
    call expect(any(nint(lossy) == 0), "the array beside an exact array is not compressed")
    call goss_allreduce_arrays(comm, [goss_array(lossy), goss_array(bins)], exact=[2], model=0)
    call goss_or_stop(goss_tensors_of_arrays(comm, [goss_array(lossy), goss_array(bins)], tensors, exact=[2]))
    call goss_or_stop(goss_tensor_stats(tensors(2), stats))
    call expect(stats%calls == 2, "an array that is not allocated gives the other arrays other tensors")
    call goss_allreduce_arrays(comm, lossy, bins, exact=[2, merge(0, 2, rank == 1)], status=status)
    call expect_refusal(status, "exact= names array 0")
  end subroutine

  subroutine freed_lists()
    character(:), allocatable :: text
    call goss_or_stop(goss_free_lists(comm, model=7))
    call goss_or_stop(goss_comm_describe(comm, text))
    call expect(index(text, "of model 7") == 0 .and. index(text, "of model 0") > 0, text)
    call goss_or_stop(goss_free_lists(comm))
    call goss_or_stop(goss_comm_describe(comm, text))
    call expect(index(text, "of model 0") == 0, text)
  end subroutine

  subroutine no_samples()
    type(goss_samples) :: everybodys
    call goss_allreduce_arrays(comm, bias, mine=goss_samples(0, 0), all=everybodys)
    call expect(everybodys%loss > huge(everybodys%loss), "no samples give a finite loss")
  end subroutine

  subroutine reports()
    real(c_float) :: gradient(600), residual(600)
    type(goss_tensor) :: tensor
    type(goss_stats) :: before, after, stats
    character(:), allocatable :: text
    integer :: call
    call goss_or_stop(goss_tensor_create(comm, "gradient", GOSS_FLOAT32, shape(gradient), tensor))
    call goss_or_stop(goss_comm_stats(comm, before))
    do call = 1, 3
      call random_number(gradient)
      call goss_or_stop(goss_allreduce(tensor, gradient, GOSS_MEAN))
    end do
    call goss_or_stop(goss_tensor_stats(tensor, stats))
    call goss_or_stop(goss_comm_stats(comm, after))
    call goss_or_stop(goss_tensor_residual(tensor, residual))
    call expect(stats%calls == 3 .and. stats%dense_bytes == 3 * 600 * 4, "the calls of a tensor")
    call expect(stats%bytes_sent > 0 .and. stats%bytes_sent < stats%dense_bytes, "the bytes of a tensor")
    call expect(abs(stats%residual_norm / norm2(residual) - 1) < 1e-4, "the norm of the residual")
    call expect(after%dense_bytes - before%dense_bytes == stats%dense_bytes, "the bytes of a communicator")
    call goss_or_stop(goss_comm_describe(comm, text))
    call expect(index(text, "topk") > 0 .and. index(text, c_null_char) == 0 .and. len(text) > 256, text)
    call goss_or_stop(goss_comm_report(comm, GOSS_JSON, text))
    call expect(index(text, '"bytes_saved"') > 0 .and. index(text, c_null_char) == 0, text)
    call expect(len(goss_version()) >= len("0.1.0"), "the version")
    call goss_tensor_destroy(tensor)
  end subroutine

  subroutine expect(condition, words)
    logical, intent(in) :: condition
    character(*), intent(in) :: words
    if (condition) return
    print "(a, i0, 2a)", "rank ", rank, ": ", words
    error stop 1
  end subroutine
end program
