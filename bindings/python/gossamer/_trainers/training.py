"""Outer steps within a loop that a framework owns."""

from __future__ import annotations

import contextlib
import functools
import inspect
import warnings
from collections.abc import Iterator
from typing import Any, Callable, Optional

import torch.distributed as dist

from .._checks.replicas import gather_json
from .._core.communicator import Comm
from .._core.news import warn_for_job
from .._torch.outer import Outer
from .._training.notes import Note, Notes


@contextlib.contextmanager
def wrapped(owner: Any, name: str, wrapper: Callable[..., Any]) -> Iterator[None]:
    """Within this context the method `name` of this one object calls `wrapper(method, *arguments)`."""
    method, was_own = getattr(owner, name), name in vars(owner)
    setattr(owner, name, functools.wraps(method)(functools.partial(wrapper, method)))
    try:
        yield
    finally:
        if was_own:
            setattr(owner, name, method)
        else:
            delattr(owner, name)


def is_in_signal_handler() -> bool:
    """Python passes a handler the frame that the signal has interrupted, which is also the handler's caller."""
    frame = inspect.currentframe()
    while frame is not None and frame.f_back is not None:
        values = list(frame.f_locals.values())
        last_arguments = [each[-1] for each in values if type(each) is tuple and each]  # of `handler(*arguments)`
        if any(each is frame.f_back for each in [*values, *last_arguments]):
            return True
        frame = frame.f_back
    return False


class StopVote:
    """A signal finds the ranks in different steps. So a rank that is to stop asks the others beside the next exchange,
    and all ranks stop in the same step."""

    def __init__(self, comm: Comm) -> None:
        self.is_asked = False  #: by this rank; a signal handler or another thread may set it
        self.is_agreed = False  #: All ranks set it in the same step.
        self._votes = Notes(comm, counts=1, name="votes to stop")

    def post(self) -> None:
        self.collect()
        self._votes.post(Note(), counts=[self.is_asked])

    def collect(self) -> None:
        if self._votes.are_under_way:
            self.is_agreed |= self._votes.collect().counts[0] > 0


class CollectivesWatch:
    """Warns once if the ranks wait for each other between two exchanges, in a collective of torch.distributed.
    causes: returns the settings that make such calls, each with its cure."""

    def __init__(self, comm: Comm, causes: Callable[[], str]) -> None:
        self._comm = comm
        self._causes = causes
        self._calls: Optional[int] = None  # until the last step; None if the ranks have met since that step
        self._has_warned = False

    def excuse(self) -> None:
        """Says that the ranks meet anyway, so that further calls before the next step cost little."""
        self._calls = None

    def check(self) -> None:
        """After each step."""
        before, self._calls = self._calls, _collectives_so_far()
        if before not in (None, self._calls) and not self._has_warned and self._comm.size > 1:
            self._has_warned = True
            text = f"gossamer: the ranks wait for each other between the outer steps, because of {self._causes()}"
            warn_for_job(self._comm, text, RuntimeWarning, 2)


def _collectives_so_far() -> Optional[int]:
    """None if there is no process group, or if its backend does not count."""
    with contextlib.suppress(AttributeError, RuntimeError):
        return dist.group.WORLD._get_sequence_number_for_group()  # type: ignore[union-attr]
    return None


class Training:
    """One call of `fit` or `train`. All ranks call the methods at the same places of the loop.

    A flush of weights that no rank has trained would do harm: the program may have swapped a moving average into the
    module. So `flush` does nothing until `note_training` has been called again, and may be called wherever in doubt.
    """

    def __init__(self, outer: Outer, causes: Callable[[], str]) -> None:
        self.outer = outer
        self.stop = StopVote(outer.comm)
        self.collectives = CollectivesWatch(outer.comm, causes)
        self._is_flushed = True
        self._is_late = outer.comm.config_value("late") != "0"
        self._is_in_outer = False

    def note_training(self) -> None:
        """Says that the ranks' weights may have moved apart, by whatever means."""
        self._is_flushed = False

    def step(self) -> None:
        with self._calling_outer():
            self.collectives.check()
            is_due = self.outer._steps.is_due()
            if is_due:
                self.collectives.excuse()
                self.stop.post()
            self.outer.step()
            if is_due and not self._is_late:  # Under late= no rank waits for what it has only just posted.
                self.stop.collect()

    def flush(self, steps: int = 0) -> None:
        """steps: have been made, and are yet to be counted."""
        self.collectives.excuse()
        for _ in range(steps):
            self.step()
            self.collectives.excuse()
        if self._is_flushed:
            return
        with self._calling_outer():
            self.stop.post()
            self.outer.flush()
            self.stop.collect()
            self._is_flushed = True

    def finish(self) -> None:
        """At the end. Whatever the program has done to its weights, the ranks end with one model."""
        self.flush()
        self.stop.post()
        self.stop.collect()
        if len(set(gather_json(self.outer.comm, self.outer._weights.checksum()))) > 1:
            self.note_training()
            self.flush()

    def warn_of_own_model(self, why: str) -> None:
        """Where the ranks cannot flush before rank 0 saves the model."""
        if not self._is_flushed and self.outer.comm.rank == 0 and self.outer.comm.size > 1:
            text = f"gossamer: rank 0 saves its own model, which lacks the other ranks' last steps. {why}"
            warnings.warn(text, RuntimeWarning, stacklevel=2)

    def state(self) -> Optional[dict[str, bytes]]:
        """None where a signal handler cannot have the state: within an exchange, or while one may be under way."""
        if self._is_in_outer or (self._is_late and is_in_signal_handler()):
            return None
        return self.outer.state_dict()

    @contextlib.contextmanager
    def _calling_outer(self) -> Iterator[None]:
        self._is_in_outer = True
        try:
            yield
        finally:
            self._is_in_outer = False
