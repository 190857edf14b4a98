"""How long all-reduces take from Python, and how much of that is Python's:

torchrun --nproc_per_node 2 -m gossamer.perf --codec int8
"""

from __future__ import annotations

import argparse
import ctypes
import statistics
import time
from typing import Callable

from . import Comm
from ._core.library import library


def _median_seconds(comm: Comm, calls: int, call: Callable[[], object]) -> float:
    comm.barrier()
    times = []
    for _ in range(calls):
        start = time.perf_counter()
        call()
        times.append(time.perf_counter() - start)
    return statistics.median(times)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m gossamer.perf", description=__doc__.split("\n", 1)[0])
    parser.add_argument("--codec", default="identity", help="as for Comm.tensor, e.g. topk:ratio=0.01")
    parser.add_argument("--config", default="", help="of the communicator, e.g. topology=torus:2x2")
    parser.add_argument("--kib", type=int, nargs="+", default=[4, 64, 1024, 16384], help="sizes of the arrays")
    parser.add_argument("--calls", type=int, default=200, help="of which the median is shown")
    options = parser.parse_args()
    with Comm(options.config) as comm:
        if comm.rank == 0:
            print(f"# {comm.size} ranks, codec {options.codec}, median of {options.calls} calls")
            print(f"{'KiB':>8} {'us':>10} {'GB/s':>8} {'C alone us':>11} {'sent KiB':>9}", flush=True)
        for kib in options.kib:
            values = (ctypes.c_float * (256 * kib))()
            tensor = comm.tensor(f"{kib} KiB", like=values, codec=options.codec)
            handle, address = tensor._handle, ctypes.addressof(values)
            seconds = _median_seconds(comm, options.calls, lambda: tensor.allreduce(values))
            alone = _median_seconds(comm, options.calls, lambda: library.goss_allreduce(handle, address, 0))
            sent = tensor.stats().bytes_sent / (2 * options.calls) / 1024
            if comm.rank == 0:
                rate = kib * 1024e-9 / seconds
                print(f"{kib:8} {seconds * 1e6:10.1f} {rate:8.2f} {alone * 1e6:11.1f} {sent:9.1f}", flush=True)
            tensor.close()


if __name__ == "__main__":
    main()
