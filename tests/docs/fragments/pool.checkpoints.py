"""Two ranks resume the pool of one rank."""

import numpy

import gossamer

former_ranks = 1


def read_state(_saver: int) -> bytes:
    with gossamer.Comm("seed=1", (0, 1, lambda mine: [mine])) as alone:
        former = alone.pool(0.0, capacity=100)
        former.add(numpy.arange(100.0))
        former.deal()
        return former.save()


comm = gossamer.Comm()
pool = comm.pool(0.0, capacity=100)
EXAMPLE
assert comm.allreduce(numpy.array([len(pool)]))[0] == 100
