"""closed_worker.py WAY CONFIG FOLDER: a rank whose weight is that of WEIGHT. It sums until FOLDER has the file "stop".

The last rank of a job comes only when FOLDER has the file "come".
"""

import os
import sys
import time
from pathlib import Path

import numpy

import gossamer

way, config, folder = sys.argv[1], sys.argv[2], Path(sys.argv[3])


def say(text):
    os.write(1, f"{text}\n".encode())


def group():
    if way == "mpi":
        from mpi4py import MPI

        return MPI.COMM_WORLD
    if way == "gloo":
        import torch.distributed

        torch.distributed.init_process_group("gloo")
        return torch.distributed.group.WORLD
    if way == "own":
        from mpi4py import MPI

        return MPI.COMM_WORLD.rank, MPI.COMM_WORLD.size, MPI.COMM_WORLD.allgather
    return None


ranks = group()
while os.environ.get("RANK") == "1" and not (folder / "come").exists():
    time.sleep(0.01)
weight = numpy.array([float(os.environ["WEIGHT"])])
with gossamer.Comm(config, ranks) as comm:
    is_member = comm.config_value("on_failure") == "shrink"
    if is_member:
        comm.keep("weight", weight)
    tensor = comm.tensor("sums", shape=2, dtype="float64")
    for step in range(1 << 30):
        if is_member:
            comm.step_begin()
        sums = numpy.array([weight[0], (folder / "stop").exists()])
        tensor.allreduce(sums)
        if is_member:
            comm.step_end()
        if step == 0:
            say(f"{comm.describe()}\nbegins with {weight[0]} among {comm.size}")
        if sums[1] > 0:
            break
        time.sleep(0.02)
    say(f"ends with {sums[0]}")
