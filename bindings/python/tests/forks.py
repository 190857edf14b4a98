"""Ranks for tests of PyTorch that are forked from this process, which spares each of them the seconds of an import.
This process itself must neither train nor make a communicator: threads do not survive a fork."""

import pickle
import traceback
import warnings

import launch
import torch
from launch import CONTEXT

import gossamer
from tests.ranks import HANG_SECONDS

torch.set_num_threads(1)
torch.optim.SGD([torch.zeros(1)], lr=1)  # imports what optimisers need, once for all ranks


class Fork:
    """Runs work(*arguments) in a process. `result` gives what that has returned, or the error of Gossamer's that it has
    raised. `warnings` then has the texts of the RuntimeWarnings."""

    def __init__(self, work, *arguments, **environment):
        self._pipe, theirs = CONTEXT.Pipe(False)

        def main():
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                try:
                    result = work(*arguments)
                except gossamer.Error as error:
                    result = error
                except BaseException:
                    result = AssertionError(traceback.format_exc())
            texts = [str(each.message) for each in caught if each.category is RuntimeWarning]
            theirs.send_bytes(pickle.dumps((result, texts)))

        self._process = launch.fork(main, variables=environment)
        theirs.close()

    def result(self):
        try:
            assert self._pipe.poll(HANG_SECONDS), f"a rank still runs after {HANG_SECONDS} s"
            result, self.warnings = pickle.loads(self._pipe.recv_bytes())
        finally:
            self._process.kill()
            self._process.join()
            self._pipe.close()
        if isinstance(result, AssertionError):
            raise result
        return result


class Job:
    """`size` ranks that run work(rank, *arguments), and meet by the environment."""

    def __init__(self, size, work, *arguments):
        self._work, self._arguments = work, arguments
        self._job = launch.Job(size)
        self.ranks = []
        for _ in range(size):
            self.add(size)

    def add(self, size=None):
        """Without `size`: a newcomer."""
        rank = len(self.ranks)
        place = self._job.variables(rank, size or rank + 1)
        self.ranks.append(Fork(self._work, rank, *self._arguments, **place))

    def add_without_rank(self):
        self.ranks.append(Fork(self._work, len(self.ranks), *self._arguments, **self._job.variables()))

    def results(self):
        return [each.result() for each in self.ranks]


class Arrival:
    """Lets a training run until a newcomer has been a member for some steps, however long it takes to join."""

    def __init__(self, steps):
        self._steps = steps
        self.is_expected = CONTEXT.Event()
        self._has_come = CONTEXT.Event()
        self._last = CONTEXT.Value("q", 2**62)

    def is_last(self, step, is_newcomer):
        """At the end of each step, from the one on in which the newcomer is to be started."""
        self.is_expected.set()
        if is_newcomer and step.rank >= 0 and not self._has_come.is_set():
            self._last.value = step.number + self._steps
            self._has_come.set()
        if not is_newcomer:
            self._has_come.wait(0.02)  # only spares the processor
        return step.number >= self._last.value

    def add_to(self, job, by_rank=True):
        assert self.is_expected.wait(HANG_SECONDS), job.results()
        job.add() if by_rank else job.add_without_rank()
