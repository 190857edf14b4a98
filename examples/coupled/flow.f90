! The simulation: two phases separate while they drift along x (the equation of Allen and Cahn), in a periodic square.
! Each rank has a strip of the square, with a halo of one cell.
module flow
  use mpi_f08
  implicit none
  private
  public :: side, exchange_halos, advance, stir
  integer, parameter :: side = 96
contains
  subroutine exchange_halos(u, solvers)
    real, intent(inout), contiguous :: u(0:, 0:)
    type(MPI_Comm), intent(in) :: solvers
    integer :: rank, ranks, below, above, top
    call MPI_Comm_rank(solvers, rank)
    call MPI_Comm_size(solvers, ranks)
    below = modulo(rank - 1, ranks)
    above = modulo(rank + 1, ranks)
    top = ubound(u, 2) - 1
    u(0, :) = u(side, :)
    u(side + 1, :) = u(1, :)
    call MPI_Sendrecv(u(:, top), side + 2, MPI_REAL, above, 0, u(:, 0), side + 2, MPI_REAL, below, 0, &
                      solvers, MPI_STATUS_IGNORE)
    call MPI_Sendrecv(u(:, 1), side + 2, MPI_REAL, below, 1, u(:, top + 1), side + 2, MPI_REAL, above, 1, &
                      solvers, MPI_STATUS_IGNORE)
  end subroutine

  ! Makes one time step. The halos must be up to date, and are so afterwards.
  subroutine advance(u, solvers)
    real, intent(inout), contiguous :: u(0:, 0:)
    type(MPI_Comm), intent(in) :: solvers
    integer :: top
    top = ubound(u, 2) - 1
    associate (here => u(1:side, 1:top), west => u(0:side - 1, 1:top), east => u(2:side + 1, 1:top), &
               south => u(1:side, 0:top - 1), north => u(1:side, 2:top + 1))
      u(1:side, 1:top) = here + 0.1 * (west + east + south + north - 4 * here) + 0.1 * (west - east) &
                         + 0.05 * (here - here**3)
    end associate
    call exchange_halos(u, solvers)
  end subroutine

  ! Puts a drop of random size and value into each strip, so that the flow never comes to rest.
  subroutine stir(u, solvers)
    real, intent(inout), contiguous :: u(0:, 0:)
    type(MPI_Comm), intent(in) :: solvers
    real :: random(4)
    integer :: i, j, top
    top = ubound(u, 2) - 1
    call random_number(random)
    do concurrent(i=1:side, j=1:top, hypot(i - side * random(1), j - top * random(2)) < 4 + 8 * random(3))
      u(i, j) = 2 * random(4) - 1
    end do
    call exchange_halos(u, solvers)
  end subroutine
end module
