"""Outer steps within a loop that a framework owns."""

from __future__ import annotations

import contextlib
import functools
import inspect
import warnings
from collections.abc import Iterator
from typing import Any, Callable, Optional

import torch
import torch.distributed as dist

from .._checks.replicas import gather_json, real
from .._core.communicator import Comm
from .._core.news import warn_for_job
from .._core.states import StateDict, copy_of
from .._torch.outer import Outer
from .._torch.states import tensor_room
from .._training.notes import Note, Notes

_NEEDS_FLUSH = "needs a flush"  # a key of states whose weights are not the common model
_SAMPLES = 64  # of each parameter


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
    and all ranks stop in the same step. can_be_asked: whether any signal handler sets `is_asked`."""

    def __init__(self, comm: Comm, can_be_asked: bool) -> None:
        self.is_asked = False  #: by this rank; a signal handler or another thread may set it
        self.is_agreed = False  #: All ranks set it in the same step.
        self._can_be_asked = can_be_asked
        self._votes = Notes(comm, counts=1, name="votes to stop")

    def post(self) -> None:
        self.collect()
        if self._can_be_asked:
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
    If a hook has changed the weights since `note_weights`, the flush is put off. That hook may have clamped the weights
    or swapped them, and a plain mean is right in both cases.
    """

    def __init__(self, outer: Outer, causes: Callable[[], str], *, can_be_stopped: bool) -> None:
        self.outer = outer
        self.stop = StopVote(outer.comm, can_be_stopped)
        self.collectives = CollectivesWatch(outer.comm, causes)
        self.is_put_off = False  #: whether the last call of `flush` has found weights that a hook has changed
        self._is_flushed = True
        self._has_loaded_unflushed = False
        self._trained: Optional[list[torch.Tensor]] = None  # samples of the weights, from before the program's hooks
        self._is_late = outer.comm.config_value("late") != "0"
        self._waits_for_all = not self._is_late and outer.comm.config_value("mixing") == "mean"  # in an exchange
        self._is_in_outer = False

    def begin_step(self) -> None:
        """After the hooks by which a program restores its weights."""
        if self._has_loaded_unflushed:
            self.flush()

    def note_training(self) -> None:
        """Says that the ranks' weights may have moved apart, by whatever means."""
        self._is_flushed = self.is_put_off = False
        self._trained = None

    def note_weights(self) -> None:
        """Says that the module has the trained weights, and that the program's hooks come next."""
        self._trained = self._samples()

    def step(self) -> None:
        with self._calling_outer():
            self.collectives.check()
            is_due = self.outer._steps.is_due()
            if is_due:
                self.collectives.excuse()
                self.stop.post()
            self.outer.step()
            if is_due and self._waits_for_all:  # Otherwise the next exchange collects the votes.
                self.stop.collect()
            if is_due and self._trained is not None:
                self.note_weights()

    def flush(self, count: Callable[[], None] = lambda: None) -> None:
        """count: calls `step` for the steps that are yet to be counted. A flush that is put off does not call it."""
        self.collectives.excuse()
        if self._is_flushed:
            return
        with self._calling_outer():
            changed = self._ranks_with_changed_weights()
        self.is_put_off = bool(changed)
        if not changed:
            count()
            self.collectives.excuse()
        with self._calling_outer():
            self.stop.post()
            if not changed:
                self.outer.flush()
                self._is_flushed, self._has_loaded_unflushed = True, False
            elif len(changed) == self.outer.comm.size:
                self.outer._average()
            else:  # A mean would bring swapped weights into the other ranks' training.
                text = (
                    f"gossamer: a hook has changed the weights of only the ranks {changed} since the last step, so the "
                    "ranks do not flush, and evaluate or save their own models. Change the weights on all ranks"
                )
                warn_for_job(self.outer.comm, text, RuntimeWarning, 2)
            self.stop.collect()

    def finish(self) -> None:
        """After the program's last hooks. Whatever these have done to the weights, the ranks end with one model."""
        self._trained = None
        self.flush()
        self.stop.post()
        self.stop.collect()
        if len(set(gather_json(self.outer.comm, self.outer._weights.checksum()))) > 1:
            self.note_training()
            self.flush()

    def warn_of_own_model(self, why: str) -> None:
        """Where the ranks cannot flush before rank 0 saves the model."""
        if not (self._is_flushed or self.is_put_off) and self.outer.comm.rank == 0 and self.outer.comm.size > 1:
            text = f"gossamer: rank 0 saves its own model, which lacks the other ranks' last steps. {why}"
            warnings.warn(text, RuntimeWarning, stacklevel=2)

    def state(self) -> Optional[dict[str, Any]]:
        """None where a signal handler cannot have the state: within an exchange, or while one may be under way."""
        if self._is_in_outer or (self._is_late and is_in_signal_handler()):
            return None
        state = self.outer.state_dict()
        return {**state, _NEEDS_FLUSH: copy_of(b"yes", tensor_room)} if self.is_put_off else state

    def load(self, state: StateDict) -> None:
        self.outer.load_state_dict({key: each for key, each in state.items() if key != _NEEDS_FLUSH})
        weights = self.outer._weights  # The checkpoint has all ranks' local layers, and new ranks take some of those.
        weights.loaded_about = {key: each for key, each in weights.loaded_about.items() if key != "local_checksum"}
        self._trained = None
        self._has_loaded_unflushed = _NEEDS_FLUSH in state
        if self._has_loaded_unflushed:
            self.note_training()

    def _samples(self) -> list[torch.Tensor]:
        """Unlike a checksum, samples are cheap enough for each step, and do not wait for the device."""
        weights = (real(each).flatten() for each in self.outer._weights.parameters.values())
        return [each[:: len(each) // _SAMPLES | 1].clone() for each in weights]

    def _ranks_with_changed_weights(self) -> list[int]:
        """Collective. The list is empty if any rank has new layers or a NaN, since only a flush deals with these."""
        if self._trained is None:
            return []
        weights = self.outer._weights
        needs_flush = weights.have_changed() or not weights.are_finite()
        pairs = zip(self._trained, self._samples())
        is_changed = not needs_flush and not all(torch.equal(before.to(now), now) for before, now in pairs)
        needs, changes = zip(*gather_json(self.outer.comm, [needs_flush, is_changed]))
        return [] if any(needs) else [rank for rank, each in enumerate(changes) if each]

    @contextlib.contextmanager
    def _calling_outer(self) -> Iterator[None]:
        self._is_in_outer = True
        try:
            yield
        finally:
            self._is_in_outer = False
