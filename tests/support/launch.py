#!/usr/bin/env -S python3 -B
"""Starts ranks as processes that meet by RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT.

launch.py RANKS COMMAND…: runs the command on so many ranks. Returns the exit code of the lowest rank that has failed.
"""

from __future__ import annotations

import gc
import multiprocessing.connection
import os
import subprocess
import sys
import threading
import time

from reserved_port import ReservedPort

CONTEXT = multiprocessing.get_context("fork")


def start(command, variables=(), **options) -> subprocess.Popen:
    """`variables` add to the environment of this process. `options` are those of Popen."""
    return subprocess.Popen(command, env={**os.environ, **dict(variables)}, **options)


def fork(work, *arguments, variables=()) -> multiprocessing.Process:
    """Runs work(*arguments) in a fork, which spares a rank the seconds of its imports."""

    def main():
        os.environ.update(variables)
        work(*arguments)

    process = CONTEXT.Process(target=main, daemon=True)
    # The child must not collect the parent's garbage: a Gloo group there would join threads that the child lacks.
    gc.freeze()
    process.start()
    gc.unfreeze()
    return process


class WatchedProcess:
    """A process whose output a thread passes to hear(), line by line. The wait for its end is a hang after
    `hang_seconds`."""

    def __init__(self, command, variables, hang_seconds, **options):
        self.popen = start(command, variables, stdout=subprocess.PIPE, text=True, **options)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self._hang_seconds = hang_seconds
        self.reader.start()

    def hear(self, line):
        raise NotImplementedError

    def read(self):
        with self.popen.stdout as lines:
            for line in lines:
                self.hear(line)

    def wait(self):
        """Returns the exit code, when all lines have been heard."""
        code = self.popen.wait(self._hang_seconds)
        self.reader.join(self._hang_seconds)
        return code

    def end(self):
        self.popen.kill()
        self.wait()


class Job:
    """Where `size` ranks meet. The port is reserved as long as this object lives, so ranks may die and return."""

    def __init__(self, size, address="127.0.0.1"):
        self.size, self.address = size, address
        self._port = ReservedPort()
        self.port = self._port.number

    def variables(self, rank=None, size=None):
        """Without a rank: those of a newcomer."""
        place = {"MASTER_ADDR": self.address, "MASTER_PORT": str(self.port)}
        return place if rank is None else {**place, "RANK": str(rank), "WORLD_SIZE": str(size or self.size)}

    def close(self):
        self._port.release()


def run(commands, seconds=None, variables=(), **options) -> list[subprocess.CompletedProcess]:
    """Runs a job with a rank for each command. Kills all ranks and raises TimeoutExpired after `seconds`."""
    job, processes, ended = Job(len(commands)), [], []
    begin = time.monotonic()
    try:
        for rank, command in enumerate(commands):
            processes.append(start(command, {**dict(variables), **job.variables(rank)}, **options))
        for process in processes:
            output = process.communicate(timeout=seconds and begin + seconds - time.monotonic())
            ended.append(subprocess.CompletedProcess(process.args, process.returncode, *output))
        return ended
    finally:
        for process in processes:
            process.kill()
            process.wait()


def run_forks(size, work, *arguments) -> bool:
    """Returns whether work(rank, *arguments) has succeeded on all ranks. When one rank fails, kills the others."""
    job = Job(size)
    processes = [fork(work, rank, *arguments, variables=job.variables(rank)) for rank in range(size)]
    running = {process.sentinel: process for process in processes}
    try:
        while running:
            process = running.pop(multiprocessing.connection.wait(running)[0])
            process.join()
            if process.exitcode != 0:
                return False
        return True
    finally:
        for process in running.values():
            process.kill()
            process.join()


if __name__ == "__main__":
    ranks = run([sys.argv[2:]] * int(sys.argv[1]), stdin=subprocess.DEVNULL)
    first = next((rank.returncode for rank in ranks if rank.returncode != 0), 0)
    sys.exit(first if first >= 0 else 128 - first)
