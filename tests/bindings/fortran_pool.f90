! Samples of all ranks arrive whole on rank 0, also from sections and derived types, and a model comes back.
program pools
  use, intrinsic :: iso_c_binding
  use gossamer
  implicit none
  type :: sample
    real(c_double) :: x(3)
    integer :: label
  end type
  type :: ragged
    integer :: label
    real(c_double), allocatable :: x(:, :)
  end type
  type :: labelled
    real(c_float) :: x(4)
    real(c_float), allocatable :: label
    character(:), allocatable :: name
  end type
  type(ragged) :: cell
  type(labelled) :: some(3)
  type(goss_comm) :: comm
  type(goss_pool) :: pool, of_types
  type(goss_tensor) :: tensor
  type(goss_request) :: request
  real(c_float) :: cells(8, 5), batch(4, 100)
  real(c_float), asynchronous :: model(4)
  type(sample) :: typed(2)
  integer(c_int8_t), allocatable :: state(:)
  integer :: i, rank

  call goss_or_stop(goss_comm_create_env("", comm))
  rank = goss_comm_rank(comm)
  call goss_or_stop(goss_pool_create(comm, batch(:, 1), merge(1000, 0, rank == 0), pool))
  do i = 1, 8
    cells(i, :) = real(10 * rank + i, c_float)
  end do
  if (goss_pool_add(pool, transpose(cells(::2, :))) /= GOSS_ERR_ARGUMENT) error stop "transposed rows were taken"
  call goss_or_stop(goss_pool_add(pool, cells(::2, :)))
  call goss_or_stop(goss_pool_add(pool, cells(::2, 1)))
  call goss_or_stop(goss_pool_ideal(pool, request))
  call goss_or_stop(goss_wait(request))
  call goss_or_stop(goss_pool_save(pool, state))
  call goss_or_stop(goss_pool_load(pool, state))
  if (goss_pool_count(pool) /= merge(6 * goss_comm_size(comm), 0, rank == 0)) error stop "a wrong number of rows"
  batch = 0
  if (rank == 0) call goss_or_stop(goss_pool_draw(pool, batch))
  if (rank == 0 .and. any(nint(batch(4, :) - batch(1, :)) /= 6)) error stop "a row is not whole"
  if (rank == 0 .and. maxval(batch) < 10) error stop "no row of another rank"

  model = batch(:, 1)
  call goss_or_stop(goss_tensor_create(comm, "model", GOSS_FLOAT32, shape(model), tensor))
  call goss_or_stop(goss_ibroadcast(tensor, model, 0, request))
  call goss_or_stop(goss_wait(request))
  if (nint(model(4) - model(1)) /= 6) error stop "the model has not come"

  call goss_or_stop(goss_pool_create(comm, typed(1), 1_c_int64_t, of_types, GOSS_KEEP_NEWEST))
  do i = 1, 2
    call goss_or_stop(goss_pool_add(of_types, spread(sample([1, 2, 3], i), 1, 100)))
    call goss_or_stop(goss_pool_deal(of_types))
  end do
  call goss_or_stop(goss_pool_draw(of_types, typed))
  if (any(typed%label /= 2) .or. nint(typed(2)%x(3)) /= 3) error stop "not the newest sample"
  call goss_pool_destroy(of_types)

  allocate (cell%x(0:2, 4))
  call goss_or_stop(goss_pool_create(comm, cell, 1, of_types))
  if (goss_pool_add(of_types, cell) /= GOSS_ERR_ARGUMENT) error stop "an address was taken for a row"
  if (index(goss_last_error(), "allocatable") == 0) error stop "the refusal does not name the component"
  call goss_pool_destroy(of_types)

  call goss_or_stop(goss_pool_create(comm, some(1), 1, of_types))
  some(3)%label = 42
  if (goss_pool_add(of_types, some) /= GOSS_ERR_ARGUMENT) error stop "the address of a scalar was taken for a row"
  some(2)%name = "text"
  if (goss_pool_add(of_types, some(2)) /= GOSS_ERR_ARGUMENT) error stop "the address of a text was taken for a row"
  if (goss_pool_publish(of_types, some(3)) /= GOSS_ERR_ARGUMENT) error stop "an address was taken for a model"
  if (index(goss_last_error(), "allocatable") == 0) error stop "the model was refused for another reason"
  call goss_pool_destroy(of_types)
  call goss_tensor_destroy(tensor)
  call goss_comm_destroy(comm)
end program
