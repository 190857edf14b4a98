"""Ranks for tests: threads of this process, or processes."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import threading
from collections.abc import Sequence
from typing import Callable

import gossamer

HANG_SECONDS = 180


class _Group:
    def __init__(self, size: int) -> None:
        self.blobs = [b""] * size
        self.barrier = threading.Barrier(size, timeout=HANG_SECONDS)

    def member(self, rank: int) -> tuple[int, int, Callable[[bytes], list[bytes]]]:
        def allgather(mine: bytes) -> list[bytes]:
            self.blobs[rank] = mine
            self.barrier.wait()
            everybodys = list(self.blobs)
            self.barrier.wait()
            return everybodys

        return rank, len(self.blobs), allgather


def run_threads(
    size: int, body: Callable[[gossamer.Comm], object], config: str = "", transport: str = "inproc"
) -> list[object]:
    """Runs body(comm) on `size` threads, each a rank, and returns what they return. Raises their first error."""
    group = _Group(size)
    results: list[object] = [None] * size
    errors: list[BaseException] = []

    def run(rank: int) -> None:
        try:
            with gossamer.Comm(f"transport={transport} min_compress=0 {config}", group.member(rank)) as comm:
                results[rank] = body(comm)
        except BaseException as error:
            errors.append(error)
            group.barrier.abort()

    threads = [threading.Thread(target=run, args=(rank,), daemon=True) for rank in range(size)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(HANG_SECONDS)
        if thread.is_alive():
            raise AssertionError(f"a rank still runs after {HANG_SECONDS} s; errors so far: {errors}")
    if errors:
        raise errors[0]
    return results


def free_port() -> int:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return listener.getsockname()[1]


def run_processes(
    size: int, program: str, arguments: Sequence[str] = (), seconds: float = HANG_SECONDS
) -> list[subprocess.CompletedProcess[str]]:
    """Runs a Python program as `size` ranks that meet by the environment."""
    port = str(free_port())
    processes = []
    for rank in range(size):
        environment = dict(
            os.environ,
            RANK=str(rank),
            WORLD_SIZE=str(size),
            MASTER_ADDR="127.0.0.1",
            MASTER_PORT=port,
            PYTHONPATH=os.pathsep.join(sys.path),
        )
        command = [sys.executable, "-c", program, *arguments]
        processes.append(
            subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        )
    ended = []
    for process in processes:
        try:
            out, error = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            for each in processes:
                each.kill()
            raise
        ended.append(subprocess.CompletedProcess(process.args, process.returncode, out, error))
    return ended
