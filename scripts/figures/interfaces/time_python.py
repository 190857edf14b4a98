"""mpirun -n 2 python time_python.py [gather]: calls on NumPy's arrays, beside mpi4py.

With `gather` it times only an all-gather of bytes. The ranks then share a core, so MPI must yield when it is idle."""

from __future__ import annotations

import os
import sys

import numpy
from mpi4py import MPI
from timing import CORES, Rank, Work

import gossamer

WORLD = MPI.COMM_WORLD


def time_allreduce(rank: Rank, comm: gossamer.Comm) -> None:
    value = numpy.zeros(1)
    ours, peer = Work(lambda: comm.allreduce(value), 1000), Work(lambda: WORLD.Allreduce(MPI.IN_PLACE, value), 1000)
    rank.print_row("Python: `allreduce`, 8 B", "mpi4py", *rank.wall_seconds(ours, peer))
    value[0] = 1 + rank.number
    assert comm.allreduce(value)[0] == 3


def time_average(rank: Rank, comm: gossamer.Comm) -> None:
    arrays = [numpy.zeros(100, "float32") for _ in range(1000)]
    tensors = list(comm.tensors({str(number): array for number, array in enumerate(arrays)}).values())

    def packed() -> None:
        together = numpy.concatenate(arrays)
        WORLD.Allreduce(MPI.IN_PLACE, together)
        together *= 0.5
        for number, array in enumerate(arrays):
            array[:] = together[100 * number : 100 * (number + 1)]

    seconds = rank.wall_seconds(Work(lambda: comm.average(tensors, arrays), 7), Work(packed, 15))
    rank.print_row("Python: 1,000 arrays of 100", "packed, mpi4py", *seconds)
    for number, array in enumerate(arrays):
        array[:] = number + rank.number
    comm.average(tensors, arrays)
    assert all((array == number + 0.5).all() for number, array in enumerate(arrays))


def time_allgather(rank: Rank, comm: gossamer.Comm) -> None:
    size = 32 << 20
    data, room = bytes([1 + rank.number]) * size, bytearray(2 * size)
    seconds = rank.processor_seconds(Work(lambda: comm.allgather(data)), Work(lambda: WORLD.Allgather(data, room)))
    rank.print_row("Python: `allgather`, 32 MiB", "mpi4py", *seconds)
    assert comm.allgather(data) == [room[:size], room[size:]]


def main() -> None:
    rank = Rank(WORLD.rank, WORLD.Barrier)
    with gossamer.Comm("log=error", WORLD) as comm:
        if "gather" in sys.argv:
            os.sched_setaffinity(0, CORES[-1:])
            time_allgather(rank, comm)
        else:
            os.sched_setaffinity(0, [CORES[rank.number % len(CORES)]])
            time_allreduce(rank, comm)
            time_average(rank, comm)


if __name__ == "__main__":
    main()
