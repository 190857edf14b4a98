"""Outer steps of a model under any framework: the core of `torch.Outer`, `torch.Group` and `keras.Outer`."""

from __future__ import annotations

import abc
import json
import math
import struct
import warnings
from collections.abc import Mapping, Sequence
from typing import Any, Optional, Protocol

from .._checks.replicas import expect_same_layout, gather_json
from .._core.communicator import Comm, Tensor
from .._core.errors import Error, Status, refuse
from .._core.news import warn_for_job
from .._core.pickles import NO_STATE, is_state
from .notes import Note, Notes, Tally

ABOUT = "about the outer steps"  # a key of states; the other keys are names of tensors
BEGINS_ANEW = "begins anew"  # States without ABOUT have this key between a change of weights and the next exchange.
IS_COMMON = "common to all ranks"  # States without ABOUT get this key when a distributed checkpoint is loaded.
_MOST_SICK_EXCHANGES = 10  # in a row; a rank that is not healed by then never will be
_MOST_COMPARISONS = 3  # of the ranks' local steps; a warm-up may leave the weights unchanged at first
_SAME_LAYERS = "Before loading, freeze and unfreeze the same layers as when saving, and keep the configuration"
_SAME_CALLS = "All ranks must take equally many steps, flush in the same step, and load checkpoints of one step"
_AT_MULTIPLES = "Under period= end the loop and flush only when `steps` is a multiple of every="


def _saver_of(saved: bytes) -> int:
    """The rank that has saved a tensor's state without ABOUT. Such states have the format GOSSTSR4, in which that rank
    follows the header (lib/state/saved_state.hpp)."""
    return struct.unpack_from("=104xi", saved)[0]


class Vector(Protocol):
    """Trained weights as one array in host memory. Between exchanges it holds the last weights that were finite."""

    tensor: Tensor
    values: Any

    def read(self) -> None: ...

    def write(self) -> None: ...

    def read_due(self) -> None:
        """Reads at least what the next mix needs, if that is no flush."""

    def write_due(self) -> None:
        """Writes at least what the mix has changed."""

    def is_finite(self) -> bool: ...

    def save(self) -> bytes:
        """The tensor's state, for the framework's checkpoints."""


class Weights(abc.ABC):
    """What outer steps need of a framework's model."""

    shard = ""  #: names the part of the model that this rank has, unless the rank has all of the model

    @abc.abstractmethod
    def layout(self) -> dict[str, str]:
        """The type and shape of each weight that is trained now, by its name."""

    @abc.abstractmethod
    def register(self, comm: Comm) -> Sequence[Vector]:
        """Collective. Vectors for the weights that are trained now."""

    @abc.abstractmethod
    def have_changed(self) -> bool:
        """Whether weights were frozen, unfrozen, replaced or cast since `register`."""

    @abc.abstractmethod
    def were_loaded(self) -> bool:
        """Whether the program has loaded other values since the last call of this method."""

    @abc.abstractmethod
    def are_finite(self) -> bool: ...

    @abc.abstractmethod
    def checksum(self) -> int:
        """Of all elements of the trained weights."""

    @abc.abstractmethod
    def share(self, comm: Comm, root: int, *, trained: bool, takes: bool = True) -> None:
        """Collective. Ranks that pass `takes` get those weights of rank `root` that no vector holds, and with `trained`
        all the others, too."""

    @abc.abstractmethod
    def finish_flush(self, comm: Comm) -> None:
        """Collective. All ranks get the same values of what changes in training without being trained."""

    @abc.abstractmethod
    def clear_moments(self) -> None:
        """Removes NaN and Inf from the optimiser, if it is known."""

    # ---- For frameworks whose programs freeze trained weights for a while --------------------------------------------

    def look(self, steps: int, period: float) -> bool:
        """Before an exchange, after `steps` steps of training. Returns whether some of the registered weights have been
        frozen for `period` steps. If all ranks find such weights, the trained weights change."""
        return False

    def agree(self, comm: Comm) -> None:  # noqa: B027
        """Collective, after a change. Weights that any rank has trained count as trained on all ranks."""

    def about(self) -> dict[str, Any]:
        """What a saved state must know of the trained weights, as JSON."""
        return {}

    def resume(self, about: Mapping[str, Any]) -> None:  # noqa: B027
        """Before a state is loaded. `about` is empty if the state has none."""

    def expect_no_averaging(self) -> None:  # noqa: B027 (most frameworks refuse it earlier)
        """Refuses a model whose gradients the framework averages. Called only if all ranks have made the same steps."""


class OuterSteps:
    """Keeps a model and the library's common model in step.

    The library takes all that has happened to the weights since the last exchange for training, and gives it momentum.
    A rank whose program has loaded or replaced weights says so in a note that travels beside its next exchange. All
    ranks then drop that exchange's result and begin anew, with the plain mean of their weights. So no rank has to know
    what the others' programs do, and ordinary exchanges wait for nothing more than before.
    """

    def __init__(self, comm: Comm, weights: Weights) -> None:
        self._comm = comm
        self._weights = weights
        self._is_late = comm.config_value("late") != "0"
        self._is_in_fragments = self._is_late or comm.config_value("fragments") != "1"
        # Gossip with neighbours waits for no other ranks, and may outlive them.
        self._notes = Notes(comm) if comm.config_value("mixing") == "mean" else None
        self.has_period = comm.config_value("period") != "none"
        self._every = int(comm.config_value("every"))
        self._vectors: Sequence[Vector] = ()
        self._steps_before = 0  # the library's count last began anew
        self._last_look = 0  # after so many steps
        self._is_loaded = False
        self._resumes = False  # until the next step: weights that are loaded belong to the state that was
        self._is_sick = False  # until the other ranks have heard of it
        self._sick_exchanges = 0  # in a row
        self._healings = 0  # in all; Python shows equal warnings only once
        self._comparisons = 0  # left to make
        self._last_checksum = 0  # of the weights after the last exchange, while comparisons are left
        self._register()

    # ---- Ranks that stay together ----------------------------------------------------------------------------------

    def start(self, root: int = 0) -> None:
        """Collective. All ranks begin with the weights of rank `root`."""
        self._weights.share(self._comm, root, trained=True)
        self.begin_anew()
        self.exchange(flushes=True)

    @property
    def steps(self) -> int:
        """All steps of the training, with those that period= has left out."""
        return self._steps_before + self.steps_since_anew

    @property
    def steps_since_anew(self) -> int:
        return self._vectors[0].tensor.mix_steps()

    def is_due(self) -> bool:
        """Whether the next step needs the weights, or changes them."""
        return self._vectors[0].tensor.mix_is_due()

    def step(self) -> None:
        """Counts a local step, and makes the exchange that is due."""
        self.notice_loads()
        if self.is_due():
            self._exchange_until_settled(flushes=False)
        else:
            self.count()

    def flush(self) -> None:
        self._exchange_until_settled(flushes=True)
        if self._notes is not None:
            self._weights.finish_flush(self._comm)

    def _exchange_until_settled(self, flushes: bool) -> None:
        notes = self.exchange(flushes)
        self.share_after(notes)
        if notes.loaded or notes.changed:
            self.begin_anew()
            self.exchange(flushes=True)
        self.expect_recovery()

    # ---- The parts of an exchange, between which a group begins and ends its steps -----------------------------------

    def exchange(self, flushes: bool, note: Optional[Note] = None) -> Note:
        """Returns the sum of the ranks' notes. If any rank has `loaded` or `changed`, the weights are as they were, and
        `share_after`, `begin_anew` and a flush are due. note: given in a step of a group, which this call ends."""
        self.notice_loads()
        steps = 0 if self._is_loaded else max(self.steps + (not flushes) - self._last_look, 0)
        is_resting = self._weights.look(steps, math.inf if self._notes is None else self._every)
        has_changed = self._weights.have_changed()
        self._check_health()
        if not has_changed:
            self._read(flushes, is_of_use=not (self._sick_exchanges or (note and note.idle)))
        mine = (note or Note())._replace(
            flushes=flushes, loaded=self._is_loaded, changed=has_changed, resting=is_resting, sick=self._is_sick
        )
        try:
            tally = self._mix(mine, ends_step=note is not None)
        except Error as error:
            if error.status == Status.NUMERIC:
                self._write(only_finite=True)  # some fragments or types may have been exchanged
            if error.status == Status.MISMATCH:
                raise Error(error.status, f"{error}. {_AT_MULTIPLES if self.has_period else _SAME_CALLS}") from None
            raise
        self._last_look = self.steps
        if tally.notes.resting and tally.notes.resting == tally.notes.ranks:
            tally = tally._replace(notes=tally.notes._replace(changed=tally.notes.ranks))
        if not (mine.loaded or mine.changed or tally.notes.loaded or tally.notes.changed):
            self._write()
        elif not has_changed:
            self.remember()
        self._judge(tally)
        return tally.notes

    def share_after(self, notes: Note) -> None:
        """Collective. Gives ranks what the notes show them to lack: loaded weights, new layers, healthy buffers."""
        if not (notes.loaded or notes.changed or notes.sick):
            return
        if notes.changed:
            self._weights.agree(self._comm)
            expect_same_layout(self._comm, self._weights.layout())
        everybodys = gather_json(self._comm, [self._is_loaded, self._is_sick])
        loaders = [rank for rank, (is_loaded, _) in enumerate(everybodys) if is_loaded]
        healthy = [rank for rank, (_, is_sick) in enumerate(everybodys) if not is_sick]
        if notes.sick and healthy:  # weights that are newly trained have no earlier values to return to
            self._weights.share(self._comm, healthy[0], trained=bool(notes.changed), takes=self._is_sick)
        if notes.loaded or notes.changed:
            self._weights.share(self._comm, (loaders or [0])[0], trained=0 < len(loaders) < len(everybodys))
        self._is_sick = False

    def begin_anew(self) -> None:
        """On all ranks, before a flush."""
        self._steps_before = self.end_of_period(self.steps)
        if self._weights.have_changed():
            self._register()
        self.forget()
        self.adopt()
        self._comparisons = _MOST_COMPARISONS if self._comm.size > 1 else 0

    def end_of_period(self, steps: int) -> int:
        """Under period= a new beginning leaves out the rest of a period, so that all ranks reach each multiple of
        every=."""
        return steps + -steps % self._every if self.has_period else steps

    def expect_recovery(self) -> None:
        """Last of all, so that no other rank is left waiting for this one."""
        if self._sick_exchanges >= _MOST_SICK_EXCHANGES:
            raise Error(
                Status.NUMERIC,
                f"the weights of rank {self._comm.rank} had NaN or Inf before {self._sick_exchanges} exchanges in a "
                "row. Lower the learning rate, and check this rank's data. Give an Outer of PyTorch all optimisers in "
                "optimizer=, so that it can clear moments that are NaN",
            )

    def count_until_due(self) -> None:
        """For a caller that counts the local steps itself."""
        while not self.is_due():
            self.count()

    def count(self) -> None:
        """A local step that is not due."""
        for vector in self._vectors:
            vector.tensor.mix(vector.values)

    # ---- State -----------------------------------------------------------------------------------------------------

    @property
    def is_loaded(self) -> bool:
        """Whether this rank will ask the others to begin anew."""
        self.notice_loads()
        return self._is_loaded

    def notice_loads(self) -> None:
        """After each step, since weights that are put back a step later are other weights."""
        is_news = self._weights.were_loaded() and not (self._resumes or self._is_loaded)
        self._resumes = False
        if is_news and self._notes is not None:
            self._is_loaded = True
        elif is_news and self._comm.config_value("outer") != "none":  # no note could tell the other ranks
            warnings.warn(
                "gossamer: weights were loaded, and under gossip with neighbours the outer momentum takes that for "
                "training. After loading, call reset() on all ranks",
                RuntimeWarning,
                stacklevel=2,
            )

    def reset(self) -> None:
        """Treats the present weights as loaded."""
        self._is_loaded = True
        self.remember()

    def forget(self) -> None:
        """Drops the common model, its momentum and the residuals."""
        for vector in self._vectors:
            vector.tensor.reset()

    def remember(self) -> None:
        """Makes the present weights those to which this rank returns after a NaN."""
        if not self._weights.have_changed() and self._weights.are_finite():
            for vector in self._vectors:
                vector.values[:] = 0  # a vector that is wider than the weights keeps what they lack by rounding
                vector.read()

    def adopt(self) -> None:
        """Says that the present weights belong to the present common model, however they have come into the model."""
        self._weights.were_loaded()
        self._is_loaded = False
        self.remember()

    def state_dict(self) -> dict[str, bytes]:
        """The keys are always the same, as torch.distributed.checkpoint needs them."""
        has_changed = self._weights.have_changed()
        state = {each.tensor.name: NO_STATE if has_changed else each.save() for each in self._vectors}
        about = {"begins_anew": has_changed or self.is_loaded, "steps": self.steps, "rank": self._comm.rank}
        return {**state, self._about_key(): json.dumps({**about, **self._weights.about()}).encode()}

    def load_state_dict(self, state: Mapping[str, bytes], *, with_residuals: bool = True) -> None:
        about = json.loads(state.get(self._about_key(), "{}"))
        self._weights.resume(about)
        if self._weights.have_changed():
            self._register()
        tensors = {vector.tensor.name: vector.tensor for vector in self._vectors}
        saved = [name for name in state if is_state(state[name]) and name != self._about_key()]
        begins_anew = about.get("begins_anew", BEGINS_ANEW in state)
        if sorted(saved) != sorted(tensors) and (saved or not begins_anew):
            refuse(f"the checkpoint has {', '.join(saved) or 'nothing'}, and the model has {', '.join(tensors)}")
        for name in saved:
            try:
                tensors[name].load(state[name])
            except Error as error:
                if error.status != Status.MISMATCH:
                    raise
                raise Error(error.status, f"{error}. {_SAME_LAYERS}") from None
            # Several ranks may load the same state, whose residuals must count once.
            saver = _saver_of(state[name]) if IS_COMMON in state else about.get("rank", self._comm.rank)
            keeps_residuals = with_residuals and saver % self._comm.size == self._comm.rank
            if not (keeps_residuals or self._is_in_fragments):  # fragments take no other rank's residuals
                tensors[name]._drop_residual()
        self.adopt()
        self._is_loaded = begins_anew
        self._steps_before = about.get("steps", self.steps_since_anew) - self.steps_since_anew
        self._last_look = self.steps
        self._resumes = True
        self._comparisons = 0

    def _about_key(self) -> str:
        return f"{ABOUT} {self._weights.shard}".strip()

    def _register(self) -> None:
        expect_same_layout(self._comm, self._weights.layout())
        for vector in self._vectors:
            vector.tensor.close()
        self._vectors = self._weights.register(self._comm)
        for vector in self._vectors:
            vector.tensor._mix_in_place()

    # ---- Inside an exchange ----------------------------------------------------------------------------------------

    def _check_health(self) -> None:
        if self._weights.are_finite():
            self._sick_exchanges = 0
        else:
            self._is_sick = True
            self._sick_exchanges += 1
            self._healings += 1
            self._weights.clear_moments()

    def _read(self, flushes: bool, is_of_use: bool) -> None:
        """A rank whose weights are of no use returns to those of its last exchange, and so adds no move to the mean."""
        for vector in self._vectors:
            if not is_of_use:
                vector.write()
            if flushes or self._comm.rank < 0:  # A process that follows the members gets their whole model.
                vector.read()
            else:
                vector.read_due()

    def _write(self, only_finite: bool = False) -> None:
        for vector in self._vectors:
            if not only_finite or (vector.is_finite() and not self._weights.have_changed()):
                vector.write_due()

    def _mix(self, mine: Note, ends_step: bool) -> Tally:
        notes = self._notes
        tally = Tally(Note(ranks=0), None, ())
        # Under late= one call posts the notes and the next collects them, as it does the weights. But all
        # that a group's step has posted ends with that step.
        is_late = self._is_late and not (ends_step or mine.flushes)
        collects = not is_late or (notes is not None and notes.are_under_way)
        if notes is not None and mine.flushes and notes.are_under_way:
            notes.collect()  # ranks repeat what they have said in these
        if notes is not None and not notes.are_under_way:
            notes.post(mine, self._checksum_to_compare(bool(mine.flushes)))
        if notes is not None and mine.flushes and not ends_step:
            tally, collects = notes.collect(), False  # first, since ranks in different fragments would never meet
            if tally.notes.flushes != tally.notes.ranks:
                raise Error(Status.MISMATCH, f"only {tally.notes.flushes} of {tally.notes.ranks} ranks flush")
        self._mix_vectors(bool(mine.flushes), ends_step)
        if notes is None:
            self._is_sick = False
            return Tally(mine._replace(sick=0), None, ())
        return notes.collect() if collects else tally

    def _mix_vectors(self, flushes: bool, ends_step: bool) -> None:
        if flushes:
            for vector in self._vectors:
                vector.tensor.flush_next_mix()
        requests = [vector.tensor.imix(vector.values) for vector in self._vectors]
        try:
            if ends_step:
                self._comm.step_end()
            for request in requests:
                request.wait()
        except Error as error:
            if error.status == Status.NUMERIC:  # the training may go on
                self._comm._end_requests()
                self._read_again([vector for vector, each in zip(self._vectors, requests) if each._error is not None])
                if self._notes is not None:
                    self._notes.collect()
            raise

    def _read_again(self, failed: Sequence[Vector]) -> None:
        """A mix in place has used these vectors up. Fragments are mixed apart, and some may have their results."""
        if not (self._is_in_fragments or self._weights.have_changed()):
            for vector in failed:
                if not vector.is_finite():
                    vector.values[:] = 0
                vector.read()

    def _checksum_to_compare(self, flushes: bool) -> Optional[int]:
        if flushes or self._comparisons == 0:
            return None
        self._comparisons -= 1
        checksum = self._weights.checksum()
        return None if checksum == self._last_checksum else checksum

    def _judge(self, tally: Tally) -> None:
        """Says what the exchange has shown to be wrong."""
        if tally.are_alike is not None:
            self._comparisons = 0
        if self._comparisons:
            self._last_checksum = self._weights.checksum()
        if tally.are_alike and tally.notes.ranks > 1 and not (tally.notes.loaded or tally.notes.sick):
            self._weights.expect_no_averaging()
            warn_for_job(
                self._comm,
                "gossamer: all ranks have made the same local steps, so outer steps gain nothing from the other ranks. "
                "Give each rank data of its own, and do not average the gradients",
                RuntimeWarning,
                stacklevel=2,
            )
        if self._sick_exchanges:
            warnings.warn(
                f"gossamer: the weights of rank {self._comm.rank} had NaN or Inf (time {self._healings}). The rank has "
                "dropped its steps since the last exchange, and goes on from the common model",
                RuntimeWarning,
                stacklevel=2,
            )
