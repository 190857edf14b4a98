"""Local steps of a model under any framework: what outer steps and gossip have in common.

This file copies the weights to the library and back, heals a rank, and saves the state. A subclass decides when the
ranks begin anew. docs/contributing/outer_steps.md names the stations of an exchange.
"""

from __future__ import annotations

import abc
import enum
import json
from collections.abc import Mapping, Sequence
from typing import Any, Callable, Optional

from .._checks.replicas import expect_same_layout, gather_json
from .._core.communicator import Comm, Tensor
from .._core.errors import Error, Status, refuse
from .._core.states import NO_STATE, StateDict, copy_of, is_state, json_in, memory
from . import migrate
from .notes import Note, Tally
from .shared_moments import SharedMoments
from .watches import NonFiniteWatch, SameStepsWatch
from .weights import ABOUT, Vector, Weights

_SAME_LAYERS = "Before loading, freeze and unfreeze the same layers as when saving"
_AT_MULTIPLES = "Under period= end the loop and flush only when `steps` is a multiple of every="


class Origin(enum.Enum):
    """Where a rank's weights come from. The origin decides what the next exchange does with the weights."""

    #: From the common model, by local steps. The next exchange is an outer step. `accept_weights` sets this origin.
    TRAINED = enum.auto()
    #: From a checkpoint, whose state `load_state_dict` has loaded. Weights that the program loads before its next step
    #: belong to that state. That step makes the origin TRAINED.
    RESUMED = enum.auto()
    #: From the program, which has loaded them or called `reset`. The next exchange makes all ranks begin anew.
    LOADED = enum.auto()


class LocalSteps(abc.ABC):
    """Keeps a model and the library's vectors in step."""

    _SAME_CALLS = "All ranks must take equally many steps, flush in the same step, and load checkpoints of one step"
    _BEGINS_ANEW_AFTER_LOADS = True  # even if a step comes before the next flush

    def __init__(self, comm: Comm, weights: Weights) -> None:
        self._comm = comm
        self._weights = weights
        self._every = int(comm.config_value("every"))
        self._is_late = comm.config_value("late") != "0"
        #: Whether the ranks' weights differ even after an exchange.
        self.is_in_fragments = self._is_late or comm.config_value("fragments") != "1"
        self.has_period = comm.config_value("period") != "none"
        self._vectors: Sequence[Vector] = ()
        self._origin = Origin.TRAINED
        self._step_offset = 0  # `steps` minus the library's count, which begins anew with the outer steps
        self._last_exchange_step = 0  # `steps` at the last exchange
        self._nonfinite = NonFiniteWatch(comm, weights)
        self._same_steps = SameStepsWatch(comm, weights)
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
        return self._step_offset + self.steps_since_anew

    @property
    def steps_since_anew(self) -> int:
        return self._vectors[0].tensor.mix_steps()

    @property
    def vectors(self) -> Sequence[Vector]:
        return self._vectors

    def is_due(self) -> bool:
        """Whether the next step needs the weights, or changes them."""
        return self._vectors[0].tensor.mix_is_due()

    def step(self) -> None:
        """Counts a local step, and makes the exchange that is due."""
        self.notice_loads()
        if self.is_due():
            self._make_due_exchange()
        else:
            self.count()

    @abc.abstractmethod
    def flush(self) -> None:
        """Collective. Gives all ranks the same model."""

    @abc.abstractmethod
    def _make_due_exchange(self) -> None: ...

    # ---- The parts of a synchronisation, between which a group begins and ends its steps -----------------------------

    def exchange(self, flushes: bool, note: Optional[Note] = None) -> Note:
        """One outer step or flush. Returns the sum of the ranks' notes. If that sum `begins_anew`, the weights are as
        they were, and `share_after`, `begin_anew` and a flush are due. note: given in a step of a group, which this
        call ends."""
        is_finite, mine = self._inspect(flushes, note or Note())
        if not mine.changed:
            self._read(flushes, contributes=is_finite and not mine.idle)
        tally = self._mix(mine, ends_step=note is not None)
        self._last_exchange_step = self.steps
        if not (mine.begins_anew or tally.notes.begins_anew):
            self._write()
        elif not mine.changed:
            self.snapshot_weights()
        self._same_steps.judge(tally)
        self._nonfinite.warn()
        return tally.notes

    def share_after(self, heard: Note) -> None:
        """Collective. Gives ranks what the notes show them to lack: loaded weights, new layers, healthy buffers."""
        if not (heard.begins_anew or heard.nonfinite):
            return
        if heard.changed:
            self._weights.agree(self._comm)
            expect_same_layout(self._comm, self._weights.layout())
        needs_healing = self._nonfinite.needs_healing
        everybodys = gather_json(self._comm, [self._origin is Origin.LOADED, needs_healing])
        loaders = [rank for rank, (has_loaded, _) in enumerate(everybodys) if has_loaded]
        healthy = [rank for rank, (_, is_nonfinite) in enumerate(everybodys) if not is_nonfinite]
        if heard.nonfinite and healthy:  # weights that are newly trained have no earlier values to return to
            self._weights.share(self._comm, healthy[0], trained=bool(heard.changed), takes=needs_healing)
        if heard.begins_anew:
            self._weights.share(self._comm, (loaders or [0])[0], trained=0 < len(loaders) < len(everybodys))
        self._nonfinite.needs_healing = False

    def begin_anew(self) -> None:
        """On all ranks, before a flush."""
        self._step_offset = self.end_of_period(self.steps)
        if self._weights.have_changed():
            self._register()
        self.drop_state()
        self.accept_weights()
        self._same_steps.start()

    def end_of_period(self, steps: int) -> int:
        """Under period= a new beginning leaves out the rest of a period, so that all ranks reach each multiple of
        every=."""
        return steps + -steps % self._every if self.has_period else steps

    def expect_recovery(self) -> None:
        """Last of all, so that no other rank is left waiting for this one."""
        self._nonfinite.expect_recovery()

    def count(self) -> None:
        """A local step that is not due."""
        for vector in self._vectors:
            vector.tensor.mix(vector.values)

    # ---- The origin of the weights -----------------------------------------------------------------------------------

    @property
    def is_loaded(self) -> bool:
        """Whether this rank will ask the others to begin anew."""
        self.notice_loads()
        return self._origin is Origin.LOADED

    def notice_loads(self) -> None:
        """After each step, since weights that are put back a step later are other weights."""
        were_loaded = self._weights.were_loaded()
        if self._origin is Origin.RESUMED:
            self._origin = Origin.TRAINED
        elif self._origin is Origin.TRAINED and were_loaded:
            self._origin = Origin.LOADED

    def reset(self) -> None:
        """Treats the present weights as loaded."""
        self._origin = Origin.LOADED
        self.snapshot_weights()

    def accept_weights(self) -> None:
        """Says that the present weights belong to the present common model, however they have come into the model."""
        self._weights.were_loaded()
        self._origin = Origin.TRAINED
        self.snapshot_weights()

    def allow_same_weights(self) -> None:
        """Says that the ranks have averaged their weights, so that equal weights are no sign of equal steps."""
        self._same_steps.stop()

    def snapshot_weights(self) -> None:
        """Makes the present weights those to which this rank returns after a NaN."""
        if not self._weights.have_changed() and self._weights.are_finite():
            for vector in self._vectors:
                vector.values[:] = 0  # a vector that is wider than the weights keeps what they lack by rounding
                vector.read()

    # ---- State -----------------------------------------------------------------------------------------------------

    def drop_state(self) -> None:
        """Drops the common model, its momentum and the residuals."""
        for vector in self._vectors:
            vector.tensor.reset()

    def state_dict(self) -> dict[str, Any]:
        """The keys do not depend on the step, as torch.distributed.checkpoint needs it."""
        has_changed, room = self._weights.have_changed(), self._weights.room
        tensors = [vector.tensor for vector in self._vectors]
        state = {each.name: copy_of(NO_STATE, room) if has_changed else each._save(room) for each in tensors}
        # The origin stays, since the program may yet put its own weights back.
        may_begin_anew = self._origin is Origin.TRAINED and self._BEGINS_ANEW_AFTER_LOADS
        is_loaded = self._origin is Origin.LOADED or (may_begin_anew and self._weights.were_loaded(forgets=False))
        about = {"begins_anew": has_changed or is_loaded, "steps": self.steps, "rank": self._comm.rank}
        about.update(self._about_moments(), **self._weights.about())
        return {**state, self.about_key: copy_of(json.dumps(about).encode(), room)}

    def _about_moments(self) -> dict[str, Any]:
        return {}

    def _resume_moments(self, about: Mapping[str, Any]) -> None:  # noqa: B027
        pass

    def load_state_dict(self, state: StateDict, *, with_residuals: bool = True) -> None:
        state = migrate.of_local_steps(state, self)
        about = json_in(state[self.about_key])
        self._weights.resume(about)
        if self._weights.have_changed():
            self._register()
        state = migrate.repacked(state, about, self)
        tensors = {vector.tensor.name: vector.tensor for vector in self._vectors}
        saved = [name for name in state if is_state(state[name]) and name != self.about_key]
        begins_anew = about["begins_anew"]
        if sorted(saved) != sorted(tensors) and (saved or not begins_anew):
            refuse(f"the checkpoint has {', '.join(saved) or 'nothing'}, and the model has {', '.join(tensors)}")
        self._load({tensors[name]: memory(state[name]) for name in sorted(saved)})
        # Several ranks may load the same state, whose residuals must count once.
        keeps_residuals = with_residuals and about["rank"] % self._comm.size == self._comm.rank
        if not (keeps_residuals or self.is_in_fragments):  # fragments take no other rank's residuals
            for name in saved:
                tensors[name]._drop_residual()
        self._resume_moments(about)
        self.accept_weights()
        self._origin = Origin.LOADED if begins_anew else Origin.RESUMED
        self._step_offset = about.get("steps", self.steps_since_anew) - self.steps_since_anew
        self._last_exchange_step = self.steps
        self._same_steps.stop()

    def _load(self, states: Mapping[Tensor, memoryview]) -> None:
        try:
            for tensor, state in states.items():
                tensor.load(state)
        except Error as error:
            if error.status == Status.MISMATCH:
                raise Error(error.status, f"{error}. {_SAME_LAYERS}") from None
            raise

    @property
    def about_key(self) -> str:
        return f"{ABOUT} {self._weights.shard}".strip()

    def _register(self) -> None:
        expect_same_layout(self._comm, self._weights.layout())
        for vector in self._vectors:
            vector.tensor.close()
        self._vectors = self._weights.register(self._comm)
        for vector in self._vectors:
            vector.tensor._mix_in_place()
        self._moments = SharedMoments(self._comm, self._weights.second_moments())

    # ---- Inside an exchange ----------------------------------------------------------------------------------------

    def _inspect(self, flushes: bool, note: Note) -> tuple[bool, Note]:
        """Returns whether the weights are finite, and `note` with what the other ranks must know of the weights."""
        is_loaded = self.is_loaded
        local_steps = 0 if is_loaded else max(self.steps + (not flushes) - self._last_exchange_step, 0)
        has_frozen = self._weights.have_rested(local_steps, self._steps_to_rest())
        has_changed = self._weights.have_changed()
        is_finite = self._nonfinite.check()
        return is_finite, note._replace(
            flushes=flushes,
            loaded=is_loaded,
            changed=has_changed,
            frozen=has_frozen,
            nonfinite=self._nonfinite.needs_healing,
        )

    def _read(self, flushes: bool, contributes: bool) -> None:
        """A rank that does not contribute returns to the weights of its last exchange, so its pseudo-gradient is 0."""
        for vector in self._vectors:
            if not contributes:
                vector.write()
            # A process that follows the members gets their whole model.
            read = vector.read if flushes or self._comm.rank < 0 else vector.read_due
            self._read_vector(vector, read)

    def _read_vector(self, vector: Vector, read: Callable[[], None]) -> None:
        read()

    def _write(self, only_finite: bool = False) -> None:
        for vector in self._vectors:
            if not only_finite or (vector.is_finite() and not self._weights.have_changed()):
                vector.write_due()

    def _mix(self, mine: Note, ends_step: bool) -> Tally:
        try:
            tally = self._mix_beside_notes(mine, ends_step)
        except Error as error:
            if error.status == Status.NUMERIC:
                self._write(only_finite=True)  # some fragments or types may have been exchanged
            if error.status == Status.MISMATCH:
                cure = _AT_MULTIPLES if self.has_period else self._SAME_CALLS
                raise Error(error.status, f"{error}. {cure}") from None
            raise
        heard = tally.notes
        if heard.frozen and heard.frozen == heard.ranks:  # The frozen weights leave the vectors.
            return tally._replace(notes=heard._replace(changed=heard.ranks))
        return tally

    @abc.abstractmethod
    def _steps_to_rest(self) -> float:
        """After so many steps frozen weights may leave the vectors."""

    @abc.abstractmethod
    def _mix_beside_notes(self, mine: Note, ends_step: bool) -> Tally:
        """Calls `_mix_vectors`, and returns the notes that this rank has heard."""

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
            raise

    def _read_again(self, failed: Sequence[Vector]) -> None:
        """A mix in place has used these vectors up. Fragments are mixed apart, and some may have their results."""
        if not (self.is_in_fragments or self._weights.have_changed()):
            for vector in failed:
                if not vector.is_finite():
                    vector.values[:] = 0
                vector.read()
