! mpirun -n 2 time_fortran: rows of scripts/figures/interfaces.sh.
module timed_calls
  use mpi_f08
  use gossamer
  implicit none
  integer, parameter :: turns = 5, arrays = 1000, length = 100
  type :: layer
    real, allocatable :: gradient(:)
  end type
  abstract interface
    subroutine work()
    end subroutine
  end interface
  type(goss_comm) :: comm
  type(layer), target :: layers(arrays)
  real :: packed(length, arrays)
  real(8) :: loss(1)
  integer :: rank

contains

  real(8) function seconds_of_a_call(of, calls)
    procedure(work) :: of
    integer, intent(in) :: calls
    real(8) :: start, finish
    integer :: i
    call MPI_Barrier(MPI_COMM_WORLD)
    call cpu_time(start)
    do i = 1, calls
      call of()
    end do
    call cpu_time(finish)
    seconds_of_a_call = (finish - start) / calls
  end function

  real(8) function median(seconds)
    real(8), intent(in) :: seconds(:)
    integer :: i
    median = minval(seconds, [(2 * count(seconds <= seconds(i)) > size(seconds), i=1, size(seconds))])
  end function

  subroutine print_row(name, ours, floor, theirs, calls)
    character(*), intent(in) :: name, floor
    procedure(work) :: ours, theirs
    integer, intent(in) :: calls
    character, parameter :: tab = achar(9)
    real(8) :: seconds(0:turns, 2) ! Turn 0 warms up.
    integer :: turn
    do turn = 0, turns
      seconds(turn, 1) = seconds_of_a_call(ours, calls)
      seconds(turn, 2) = seconds_of_a_call(theirs, calls)
    end do
    if (rank /= 0) return
    print "(a, 2(a, es10.4), 2a)", name, tab, median(seconds(1:, 1)), tab, median(seconds(1:, 2)), tab, floor
  end subroutine

  subroutine largest_loss()
    call goss_or_stop(goss_comm_allreduce(comm, loss, GOSS_MAX))
  end subroutine

  subroutine largest_loss_by_mpi()
    call MPI_Allreduce(MPI_IN_PLACE, loss, 1, MPI_DOUBLE_PRECISION, MPI_MAX, MPI_COMM_WORLD)
  end subroutine

  subroutine fill_layers()
    integer :: i
    do i = 1, arrays
      layers(i)%gradient = spread(real(i + rank), 1, length)
    end do
  end subroutine

  subroutine average_list()
    integer :: i
    call goss_allreduce_arrays(comm, [(goss_array(layers(i)%gradient), i=1, arrays)])
  end subroutine

  subroutine average_packed()
    integer :: i
    do i = 1, arrays
      packed(:, i) = layers(i)%gradient
    end do
    call MPI_Allreduce(MPI_IN_PLACE, packed, size(packed), MPI_REAL, MPI_SUM, MPI_COMM_WORLD)
    do i = 1, arrays
      layers(i)%gradient(:) = packed(:, i) / 2
    end do
  end subroutine
end module

program time_fortran
  use gossamer_mpi
  use timed_calls
  implicit none
  integer :: i
  call MPI_Init()
  call MPI_Comm_rank(MPI_COMM_WORLD, rank)
  call goss_or_stop(goss_comm_create(MPI_COMM_WORLD, "log=error", comm))

  loss = rank
  call print_row("Fortran: all-reduce, 8 B", largest_loss, "MPI", largest_loss_by_mpi, 1000)
  loss = rank
  call largest_loss()
  if (loss(1) /= 1) error stop "the maximum is wrong"

  call fill_layers()
  call print_row("Fortran: 1,000 arrays of 100", average_list, "packed, MPI", average_packed, 20)
  call fill_layers()
  call average_list()
  if (any([(any(layers(i)%gradient /= i + 0.5), i=1, arrays)])) error stop "a list has a wrong mean"

  call goss_comm_destroy(comm)
  call MPI_Finalize()
end program
