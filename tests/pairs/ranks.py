"""Runs a function on each rank: as threads, or as processes where ranks die or their stderr breaks."""

import multiprocessing
import os
import signal
import time
import traceback

import launch
import machine
from rank_threads import run_on_threads

_FROZEN_SECONDS = 0.4


class Died(str):
    """Stands for the result of a rank whose process has ended early."""


def _members(size):
    """For each rank that is a process the `group` of a communicator."""
    queues = [[multiprocessing.SimpleQueue() for _ in range(size)] for _ in range(size)]

    def member(rank):
        def allgather(mine):
            for inbox in queues:
                inbox[rank].put(mine)
            return [each.get() for each in queues[rank]]

        return rank, size, allgather

    return [member(rank) for rank in range(size)]


def as_threads(size, body):
    """Returns body(group) of all ranks."""

    def run(group):
        try:
            return body(group)
        except Exception:
            traceback.print_exc()
            return Died("an exception")

    return run_on_threads(size, run, hang_seconds=None)  # workers.py ends a job that hangs.


class _Child:
    def __init__(self, function):
        self._result, sender = multiprocessing.Pipe(duplex=False)

        def main():
            try:
                machine.end_with_parent()
                sender.send(function())
            finally:
                os._exit(0)

        self._process = launch.fork(main)
        sender.close()

    def result(self):
        while not self._result.poll(0.05):
            if os.waitid(os.P_PID, self._process.pid, os.WSTOPPED | os.WEXITED | os.WNOHANG | os.WNOWAIT):
                time.sleep(_FROZEN_SECONDS)
                os.kill(self._process.pid, signal.SIGCONT)
        with self._result:
            try:
                result = self._result.recv()
            except EOFError:
                result = None
        self._process.join()
        code = self._process.exitcode
        return Died(signal.Signals(-code).name) if code < 0 else result or Died("an exception")


def as_processes(size, body):
    children = [_Child(lambda: body(group)) for group in _members(size)]
    return [child.result() for child in reversed(children)][::-1]  # The last rank may have to be woken.


def with_bad_stderr(kind, ignores_sigpipe, size, body):
    """The ranks are threads of a process whose stderr is broken, closed or full."""

    def run():
        signal.signal(signal.SIGPIPE, signal.SIG_IGN if ignores_sigpipe else signal.SIG_DFL)
        if kind == "closed":
            os.close(2)
        elif kind == "full":
            os.dup2(os.open(machine.FULL / "stderr", os.O_WRONLY | os.O_CREAT), 2)
        else:
            reader, writer = os.pipe()
            os.close(reader)
            os.dup2(writer, 2)
        return as_threads(size, body)

    results = _Child(run).result()
    return [results] * size if isinstance(results, Died) else results
