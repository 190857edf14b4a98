"""The GPUs on which the tests run, real or simulated. Ranks are forks, so this process itself must not use a GPU."""

import ctypes
import os
import signal
import subprocess
import sys
import threading
import time
import unittest

import torch
import torch.distributed as dist
from tests.forks import Job
from tests.ranks import HANG_SECONDS

IS_SIMULATED = hasattr(ctypes.CDLL(None), "fake_cuda_count")
if IS_SIMULATED:
    from .simulation import cuda

    GPUS = int(os.environ["FAKE_CUDA_GPUS"])
    IS_STAGED = "libamdhip64" in os.environ["LD_PRELOAD"]
else:
    GPUS = int(subprocess.check_output([sys.executable, "-c", "import torch; print(torch.cuda.device_count())"]))
    IS_STAGED = torch.version.hip is not None
assert GPUS > 0, "PyTorch finds no GPU"

simulated_only = unittest.skipUnless(IS_SIMULATED, "only the simulated GPU tells or does that")
nvidia_only = unittest.skipIf(IS_STAGED, "the library has kernels for NVIDIA's GPUs only")


def needs_gpus(count):
    return unittest.skipIf(count > GPUS, f"NCCL takes a GPU for each of {count} ranks")


def gpu_of(rank):
    return torch.device("cuda", rank % GPUS)


def join(rank):
    """As a script under torchrun begins. Ranks that share a GPU cannot use NCCL."""
    torch.cuda.set_device(gpu_of(rank))
    dist.init_process_group("nccl" if int(os.environ["WORLD_SIZE"]) <= GPUS else "gloo")


def on_ranks(size, work, *arguments):
    """The results of work(rank, *arguments), none of which may be an error."""
    results = Job(size, work, *arguments).results()
    for each in results:
        if isinstance(each, Exception):
            raise each
    return results


def ends_by_ctrl_c(rank, backward, has_ended):
    """Rank 0 alone calls `backward`, and gets SIGINT as soon as the pass has taken that signal over."""
    if rank != 0:
        return has_ended.wait(HANG_SECONDS)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    pythons = ctypes.pythonapi.PyOS_getsig(signal.SIGINT)

    def press():
        while ctypes.pythonapi.PyOS_getsig(signal.SIGINT) == pythons:
            time.sleep(0.05)
        os.kill(os.getpid(), signal.SIGINT)

    threading.Thread(target=press, daemon=True).start()
    try:
        backward()
    except KeyboardInterrupt:
        return ctypes.pythonapi.PyOS_getsig(signal.SIGINT) == pythons
    finally:
        has_ended.set()
    return False


def contexts():
    return [gpu for gpu in range(GPUS) if torch._C._cuda_hasPrimaryContext(gpu)]


class Counts:
    """What the simulated GPU has counted since this object was made: see fake_cuda_count."""

    _NAMES = (
        *(f"{what} to {way}" for what in ("copies", "pinned bytes", "pageable bytes") for way in ("host", "device")),
        *("kernels", "device bytes", "pinned bytes", "waits of this thread"),
    )

    def __init__(self):
        self._before = {name: cuda.fake_cuda_count(name.encode()) for name in self._NAMES}

    def __getitem__(self, name):
        return cuda.fake_cuda_count(name.encode()) - self._before[name]

    def bytes_to(self, way):
        return self[f"pinned bytes to {way}"] + self[f"pageable bytes to {way}"]


def nccl_launches():
    return cuda.fake_nccl_launches()


def show(what, figure):
    """A figure for docs/measurements.md."""
    print(f"\n  {what}: {figure}", file=sys.stderr, flush=True)
