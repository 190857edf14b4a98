! A pool gets its rows back.
program resumed
  use, intrinsic :: iso_fortran_env, only: int8
  use gossamer
  implicit none
  type(goss_comm) :: comm
  type(goss_pool) :: pool
  integer(int8), allocatable :: state(:)
  real :: rows(3, 100) = 1
  call goss_or_stop(goss_comm_create_env("", comm))
  call goss_or_stop(goss_pool_create(comm, rows(:, 1), 5, pool, keep=GOSS_KEEP_NEWEST))
  call goss_or_stop(goss_pool_add(pool, rows))
  call goss_or_stop(goss_pool_deal(pool))
  EXAMPLE
  if (goss_pool_count(pool) /= 5) error stop "rows are missing"
  call goss_comm_destroy(comm)
end program
