"""Under mpirun: a trainer's failure ends the job, although its solver drops rows and so never waits, and although the
other trainer waits in MPI. The argument says how the trainer ends. An exit that it catches is no failure."""

import contextlib
import sys

import numpy
from mpi4py import MPI

import gossamer

trainers = MPI.COMM_WORLD.Split(min(MPI.COMM_WORLD.rank, 1))
comm = gossamer.Comm("log=error", MPI.COMM_WORLD)
pool = comm.pool(0.0, capacity=10 * comm.rank, stream=True, when_full="drop", queue_rows=10, min_rows=1)
while comm.rank == 0 and pool.deal():
    pool.add(numpy.ones(5))
if comm.rank > 0:
    pool.deal()
if sys.argv[1] == "catches":
    with contextlib.suppress(SystemExit):
        sys.exit("a bug in the trainer")
    sys.exit(0)
if comm.rank == 2:
    trainers.Barrier()
if sys.argv[1] == "exits":
    sys.exit("a bug in the trainer")
if sys.argv[1] == "aborts":
    raise SystemExit("a bug in the trainer")
raise ValueError("a bug in the trainer")
