"""Processes that judge jobs side by side. A job that crashes or hangs takes only its own worker with it."""

import collections
import contextlib
import faulthandler
import multiprocessing.connection
import os
import signal
import time

import laws
import machine

HANG_SECONDS = 500  # A job shares its core with four other workers, and its runs wait for their turns.
#: Many runs mostly wait, for a timeout or a slow link.
WORKERS = min(5 * len(machine.CORES), 32)


def _work(connection, number, task):
    os.setsid()
    machine.enter(number)
    machine.end_with_parent()
    faulthandler.register(signal.SIGUSR1, os.dup(2))
    while True:
        connection.send(task(connection.recv()))


class _Worker:
    def __init__(self, number, task):
        self.number = number
        self.connection, theirs = multiprocessing.Pipe()
        self._process = multiprocessing.get_context("fork").Process(target=_work, args=(theirs, number, task))
        self._process.start()
        theirs.close()

    def end(self):
        """Returns the exit code. The processes of the worker's ranks end, too."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.kill()
        self._process.join()
        self.connection.close()
        return self._process.exitcode


class Workers:
    """task(item) returns a verdict."""

    def __init__(self, task, count=WORKERS):
        self._task = task
        self._all = [_Worker(number, task) for number in range(count)]

    def close(self):
        for worker in self._all:
            worker.end()

    def map(self, items):
        waiting, verdicts, busy = collections.deque(enumerate(items)), {}, {}
        while waiting or busy:
            for worker in [each for each in self._all if each not in busy][: len(waiting)]:
                index, item = waiting.popleft()
                worker.connection.send(item)
                busy[worker] = index, time.monotonic() + HANG_SECONDS
            ready = multiprocessing.connection.wait([worker.connection for worker in busy], timeout=1)
            for worker, (index, deadline) in list(busy.items()):
                if worker.connection in ready or time.monotonic() > deadline:
                    del busy[worker]
                    verdicts[index] = self._answer_of(worker)
        return [verdicts[index] for index in range(len(verdicts))]

    def _answer_of(self, worker):
        has_hung = not worker.connection.poll()
        if not has_hung:
            with contextlib.suppress(EOFError, ConnectionError):
                return worker.connection.recv()
        code = worker.end()
        self._all[worker.number] = _Worker(worker.number, self._task)
        sentence = f"the job has not ended in {HANG_SECONDS} s" if has_hung else f"its process has ended with {code}"
        return laws.Verdict(failures={"runs": sentence})
