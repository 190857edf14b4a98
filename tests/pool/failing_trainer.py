"""Under mpirun: a trainer's exception ends the job, although its solver drops rows and so never waits."""

import numpy
from mpi4py import MPI

import gossamer

comm = gossamer.Comm("log=error", MPI.COMM_WORLD)
pool = comm.pool(0.0, capacity=10 * comm.rank, stream=True, when_full="drop", queue_rows=10, min_rows=1)
while comm.rank == 0 and pool.deal():
    pool.add(numpy.ones(5))
pool.deal()
raise ValueError("a bug in the trainer")
