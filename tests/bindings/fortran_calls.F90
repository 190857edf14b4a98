! Calls the module `gossamer` as programs do. With -DOLD_MPI over integer handles; without MPI, -DNO_MPI, over the
! environment.
#if defined(GOSSAMER_MPIF_H)
#define COMM_TYPE integer
#define HANDLE(comm) comm
#elif defined(OLD_MPI)
#define COMM_TYPE type(MPI_Comm)
#define HANDLE(comm) comm%MPI_VAL
#else
#define COMM_TYPE type(MPI_Comm)
#define HANDLE(comm) comm
#endif
program fortran_calls
  use, intrinsic :: iso_c_binding
  use gossamer
#ifndef NO_MPI
  use gossamer_mpi
#ifdef GOSSAMER_MPIF_H
  implicit none
  include 'mpif.h'
#else
  use mpi_f08
  implicit none
#endif
#else
  implicit none
#endif
  type(goss_comm) :: comm
  type(goss_tensor) :: matrix, vector, compressed, wrong, several(2)
  type(goss_request) :: requests(2), refused
  real(c_float), asynchronous, allocatable :: w(:, :)
  real(c_double), asynchronous :: v(5000)
  real(c_double), pointer :: shared(:)
  type(c_ptr) :: memory
  real(c_float) :: big(128, 64), noise(64, 48), first(64, 48)
  integer(c_int8_t), allocatable :: state(:)
  integer(c_int) :: done
  integer :: rank, ranks, total, i, j, error, numbers(40)
  integer(c_size_t), allocatable :: counts(:)
  character(9) :: word
#ifndef NO_MPI
  COMM_TYPE :: half, halves
#endif
#ifdef NO_MPI
  call check(goss_comm_create_env("timeout=20", comm))
#else
  rank = -1
  call refuse(goss_comm_create(HANDLE(MPI_COMM_WORLD), "", comm), "MPI_Init")
  call MPI_Init(error)
  call refuse(goss_comm_create(HANDLE(MPI_COMM_NULL), "", comm), "MPI_COMM_NULL")
  call check(goss_comm_create(HANDLE(MPI_COMM_WORLD), "timeout=20", comm))
#endif
  rank = goss_comm_rank(comm)
  ranks = goss_comm_size(comm)
  total = ranks * (ranks + 1) / 2

  allocate (w(64, 32))
  call check(goss_tensor_create(comm, "w", GOSS_FLOAT32, shape(w), matrix))
  call check(goss_tensor_create(comm, "v", GOSS_FLOAT64, shape(v), vector, codec="identity"))
  w = rank + 1
  v = 2 * (rank + 1)
  call check(goss_allreduce(matrix, w, GOSS_SUM))
  call expect(all(w == total), "a blocking sum")
  w = rank + 1
  call check(goss_tensor_set_priority(matrix, 1))
  call check(goss_iallreduce(matrix, w, GOSS_SUM, requests(1)))
  call check(goss_iallreduce(vector, v, GOSS_SUM, requests(2)))
  done = 0
  do while (done == 0)
    call check(goss_test(requests(2), done))
  end do
  call check(goss_wait(requests(1)))
  call expect(all(w == total) .and. all(v == 2 * total), "overlapped sums")

  call shards()

  big = rank + 1
  call check(goss_allreduce(matrix, big(1:128:2, 1:64:2), GOSS_SUM))
  call refuse(goss_allreduce(matrix, big(:, :0), GOSS_SUM), "0 values")
  call expect(all(big(1:128:2, 1:64:2) == total) .and. all(big(2:128:2, :) == rank + 1), "a section with holes")
  call expect(goss_iallreduce(matrix, big(1:128:2, 1:64:2), GOSS_SUM, refused) == GOSS_ERR_ARGUMENT, "not refused")
  call expect(index(goss_last_error(), "section with holes") > 0, goss_last_error())
  v = rank + 1
  call check(goss_comm_allreduce(comm, v, GOSS_MEAN))
  call expect(all(abs(v - 0.5d0 * (ranks + 1)) < 1d-12), "a mean without a tensor")
  call check(goss_alloc(comm, 8_c_size_t * size(v), memory))
  call c_f_pointer(memory, shared, shape(v))
  call expect(all(shared == 0), "memory that ranks share is not zero")
  shared = rank + 1
  call check(goss_allreduce(vector, shared, GOSS_SUM))
  call expect(all(shared == total), "a sum in shared memory")
  call check(goss_free(comm, memory))
  call expect(goss_tensor_create(comm, "x", GOSS_FLOAT32, [10, 10], wrong, codec="zip") == GOSS_ERR_ARGUMENT, "zip")
  call expect(index(goss_last_error(), "zip") > 0, goss_last_error())
  call check(goss_tensor_create_all(comm, [goss_tensor_descriptor("noise", GOSS_FLOAT32, shape(noise), "identity"), &
                                           goss_tensor_descriptor("v, too", GOSS_FLOAT64, shape(v))], several))
  noise = rank + 1
  v = rank + 1
  call check(goss_allreduce(several(1), noise, GOSS_SUM))
  call check(goss_allreduce(several(2), v, GOSS_SUM))
  call expect(all(noise == total) .and. all(v == total), "tensors registered together")
  call goss_tensor_destroy(several(1))
  call goss_tensor_destroy(several(2))
  call expect(goss_tensor_create_all(comm, [goss_tensor_descriptor("x", GOSS_FLOAT32, [10, 10]), &
    goss_tensor_descriptor("y", GOSS_FLOAT32, [10, 10], "zip")], several) == GOSS_ERR_ARGUMENT, "zip among several")
  call expect(index(goss_last_error(), "'y'") > 0, goss_last_error())
  if (rank == 0) v = 7
  call check(goss_broadcast(vector, v, 0))
  call expect(all(v == 7), "a broadcast")

  word = merge("from last", "         ", rank == ranks - 1)
  call check(goss_comm_broadcast(comm, word, ranks - 1))
  call expect(word == "from last", "a broadcast of text")
  call check(goss_comm_allgather(comm, [(rank, i=0, rank)], counts=counts))
  call expect(all(counts == [(i, i=1, ranks)]), "the counts of an all-gather")
  numbers = -1
  call check(goss_comm_allgather(comm, [(rank, i=0, rank)], numbers(::2)))
  call expect(all(numbers(:2 * total:2) == [((j, i=0, j), j=0, ranks - 1)]) .and. all(numbers(2::2) == -1), &
              "an all-gather into a section with holes")
  call refuse(goss_comm_allgather(comm, [rank, rank], numbers(:1)), "capacity")

  ! A matrix codec sees the matrix; a restored tensor goes on as the saved one.
  call check(goss_tensor_create(comm, "c", GOSS_FLOAT32, shape(noise), compressed, codec="topk:ratio=0.05"))
  do i = 1, 3
    call random_number(noise)
    noise = noise + rank
    if (i == 2) call check(goss_tensor_save(compressed, state))
    if (i == 3) then
      call check(goss_tensor_load(compressed, state))
      noise = big(1:64, 1:48)
    end if
    big(1:64, 1:48) = noise
    call check(goss_allreduce(compressed, noise, GOSS_MEAN))
    if (i == 2) first = noise
  end do
  call expect(all(noise == first), "a restored tensor")
  call check(goss_tensor_set_residual(compressed, big(1:64, 1:48)))
  call check(goss_tensor_residual(compressed, noise))
  call expect(all(noise == big(1:64, 1:48)), "a residual that was set")

  call check(goss_barrier(comm))
  call goss_tensor_destroy(matrix)
  call goss_tensor_destroy(vector)
  call goss_tensor_destroy(compressed)
  call goss_comm_destroy(comm)
#ifndef NO_MPI
  if (ranks > 1) then
    call MPI_Comm_split(MPI_COMM_WORLD, min(rank, 1), rank, half, error)
    call MPI_Intercomm_create(half, 0, MPI_COMM_WORLD, merge(1, 0, rank == 0), 7, halves, error)
    call refuse(goss_comm_create(HANDLE(halves), "", comm), "MPI_Intercomm_merge")
  end if
  call MPI_Finalize(error)
  call refuse(goss_comm_create(HANDLE(MPI_COMM_WORLD), "", comm), "MPI_Finalize")
#endif
contains
  ! Rank r owns r columns.
  subroutine shards()
    type(goss_tensor) :: sharded
    real(c_double), asynchronous :: whole(5, total - ranks), own(5, rank), spaced(5 * ranks, ranks)
    real(c_double) :: wide(10, rank)
    integer :: before
    before = rank * (rank - 1) / 2
    call check(goss_tensor_create_sharded(comm, "sharded", GOSS_FLOAT64, shape(whole), rank, sharded))
    whole = reshape([((rank + 1) * i, i=1, size(whole))], shape(whole))
    wide = -1
    call check(goss_reduce_scatter(sharded, whole, wide(::2, :), GOSS_SUM))
    call check(goss_ireduce_scatter(sharded, whole, own, GOSS_SUM, requests(1)))
    call check(goss_wait(requests(1)))
    call expect(all(own * (rank + 1) == total * whole(:, before + 1:before + rank)), "a reduce-scatter")
    call expect(all(wide(::2, :) == own) .and. all(wide(2::2, :) == -1), "a reduce-scatter into a section")
    call check(goss_iallgather(sharded, own, whole, requests(1)))
    call check(goss_wait(requests(1)))
    call expect(all(whole == reshape([(total * i, i=1, size(whole))], shape(whole))), "an all-gather")
    spaced = -1
    call check(goss_allgather(sharded, own, spaced, stride=size(spaced, 1)))
    call expect(all(spaced(:5 * rank, rank + 1) == pack(own, .true.)) .and. all(spaced(5 * ranks, :) == -1), "a stride")
    if (ranks > 1) call refuse(goss_allgather(sharded, own, whole, stride=size(spaced, 1)), "but the tensor")
    if (rank > 0) call refuse(goss_allgather(sharded, own(:2, 1), whole), "but the shard")
    call goss_tensor_destroy(sharded)
  end subroutine

  subroutine check(status)
    integer(c_int), intent(in) :: status
    if (status /= GOSS_OK) call expect(.false., goss_last_error())
  end subroutine
  subroutine refuse(status, words)
    integer(c_int), intent(in) :: status
    character(*), intent(in) :: words
    call expect(status == GOSS_ERR_ARGUMENT .and. index(goss_last_error(), words) > 0, "not refused: " // words)
  end subroutine
  subroutine expect(condition, words)
    logical, intent(in) :: condition
    character(*), intent(in) :: words
    if (condition) return
    print "(a, i0, 2a)", "rank ", rank, ": ", words
    error stop 1
  end subroutine
end program
