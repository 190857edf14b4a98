"""survivors_ucx_check.py [JOBS [CONFIG]]: a rank dies amid rendezvous, while UCX has its cache of registrations.

The two other ranks must get an error. They must not crash, and must not leave callbacks in UCX's worker."""

import ctypes
import os
import signal
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
import gossamer
import launch
import numpy

HANG_SECONDS = 120


def sum_until_a_rank_dies(config, delay, log):
    os.dup2(log.fileno(), 1)
    os.dup2(log.fileno(), 2)
    ctypes.CDLL("libucp.so.0", ctypes.RTLD_GLOBAL)  # Only a UCX that the program has loaded has the cache.
    values = numpy.zeros(2 << 20, "f4")
    with gossamer.Comm(config) as comm, comm.tensor("values", values) as tensor:
        tensor.allreduce(values)
        if comm.rank == 1:
            signal.setitimer(signal.ITIMER_REAL, delay)
        try:
            while True:
                tensor.allreduce(values)
        except gossamer.Error as error:
            assert error.status == gossamer.Status.PEER, error


def main(jobs="30", config="node=off transport=ucx:tls=self+tcp"):
    for number in range(int(jobs)):
        job, delay = launch.Job(3), 0.02 + number % 7 * 0.009
        with tempfile.TemporaryFile("a+") as log:
            ranks = [
                launch.fork(sum_until_a_rank_dies, config, delay, log, variables=job.variables(rank))
                for rank in range(3)
            ]
            for rank in ranks:
                rank.join(HANG_SECONDS)
            log.seek(0)
            said, codes = log.read(), [rank.exitcode for rank in ranks]
        if codes != [0, -signal.SIGALRM, 0] or "not removed" in said:
            sys.exit(f"job {number} has ended with {codes}:\n{said}")
    print(f"{2 * int(jobs)} survivors have got an error")


if __name__ == "__main__":
    os.environ["UCX_RNDV_THRESH"] = "64k"
    main(*sys.argv[1:])
