"""What `gossamer perf` does not time, on the hosts of netlab.sh. Rank 0 prints the slowest rank's seconds:

    timings.py gloo BYTES CALLS     an all-reduce by Gloo; the median
    timings.py create               a communicator and 161 tensors
    timings.py outer CONFIG         600 steps of 50 ms, here a sleep, of a million weights; "": without a mix
    timings.py mix WEIGHTS CONFIG   an exchange of a matrix with 1024 columns; the median of three
    timings.py memory               the least that error feedback does to the memory of ResNet-50's gradients
"""

from __future__ import annotations

import os
import statistics
import sys
import time

import numpy

import gossamer


def gloo(size: str, calls: str) -> float:
    import torch
    import torch.distributed as dist

    os.environ["GLOO_SOCKET_IFNAME"] = "eth0"
    dist.init_process_group("gloo")
    data = torch.zeros(int(size) // 4)
    seconds = torch.zeros(int(calls))
    for call in range(len(seconds)):
        dist.barrier()
        start = time.monotonic()
        dist.all_reduce(data)
        seconds[call] = time.monotonic() - start
    dist.all_reduce(seconds, dist.ReduceOp.MAX)
    return statistics.median(seconds.tolist())


def slowest(comm: gossamer.Comm, start: float) -> float:
    seconds = numpy.zeros(comm.size)
    seconds[comm.rank] = time.monotonic() - start
    return comm.allreduce(seconds, codec="identity").max()


def create() -> float:
    with gossamer.Comm() as comm:  # so that all ranks begin together
        comm.barrier()
    start = time.monotonic()
    with gossamer.Comm() as comm:
        comm.tensors({f"tensor {number}": numpy.zeros(10000, numpy.float32) for number in range(161)})
        return slowest(comm, start)


def outer(config: str) -> float:
    with gossamer.Comm(config or "mixing=mean") as comm:
        move = numpy.random.default_rng(comm.rank).standard_normal((1000, 1000), numpy.float32)
        model = numpy.zeros_like(move)
        tensor = comm.tensor("model", model)
        tensor.flush_next_mix()
        tensor.mix(model)
        comm.barrier()
        start = time.monotonic()
        for _ in range(600):
            time.sleep(0.05)
            model += move
            if config:
                tensor.mix(model)
        return slowest(comm, start)


def mix(weights: str, config: str) -> float:
    with gossamer.Comm(config) as comm:
        move = numpy.random.default_rng(comm.rank).standard_normal((int(float(weights)) // 1024, 1024), numpy.float32)
        model = numpy.zeros_like(move)
        tensor = comm.tensor("model", model)
        tensor.mix(model)
        seconds = []
        for _ in range(3):
            model += move
            comm.barrier()
            start = time.monotonic()
            tensor.mix(model)
            seconds.append(slowest(comm, start))
        return statistics.median(seconds)


def memory() -> float:
    """A call looks at all gradients before it changes anything. Then it updates the residual and writes the result."""
    gradients, residuals = numpy.ones((2, 390, 65536), numpy.int32)  # Each row fits the second-level cache.
    seconds = []
    with gossamer.Comm() as comm:
        for _ in range(15):
            comm.barrier()
            start = time.monotonic()
            gradients.max()
            for gradient, residual in zip(gradients, residuals, strict=True):
                residual += gradient
                gradient.fill(0)
            comm.barrier()  # Ranks that share a core may run one after the other.
            seconds.append(slowest(comm, start))
    return statistics.median(seconds)


if __name__ == "__main__":
    timings = {each.__name__: each for each in (gloo, create, outer, mix, memory)}
    if len(sys.argv) < 2 or sys.argv[1] not in timings:
        sys.exit(__doc__)
    result = timings[sys.argv[1]](*sys.argv[2:])
    if os.environ["RANK"] == "0":
        print(f"{result:.3f} s")
