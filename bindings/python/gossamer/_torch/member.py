"""One process's part in a Group: what is the same whether the members average gradients or take outer steps."""

from __future__ import annotations

import abc
import contextlib
import dataclasses
import enum
import json
import operator
import socket
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Optional

from .._checks.replicas import broadcast_state, find_drift, gather_json
from .._core.communicator import Comm, Step
from .._core.errors import Error, PeerError, Status, refuse
from .._core.news import tell_of_checkpoint, warn_for_job
from .._core.states import StateDict, copy_of, json_in, memory
from .._training import migrate
from .._training.notes import Note
from .._training.outer_steps import OuterSteps
from .._training.progress import PROGRESS, KeptProgress, Progress
from .first_step import OTHER_WEIGHTS
from .gradients import Gradients
from .master_weights import MasterWeights
from .module_weights import ModuleWeights
from .states import tensor_room
from .training_state import TrainingState


class Phase(enum.Enum):
    """Where a member is in its loop. A step of the library has one step of the program, or all up to an outer step.

    BEFORE_STEPS → BETWEEN_STEPS → IN_STEP ⇄ IN_LOCAL_STEP, and from either of the last two back to BETWEEN_STEPS.
    """

    #: The program has not called `steps`, and may load a state.
    BEFORE_STEPS = enum.auto()
    #: No step of the library is open. `steps` sets this phase, and so does each exchange.
    BETWEEN_STEPS = enum.auto()
    #: `_begin_step` has opened a step of the library, and all of the program's steps so far are counted.
    IN_STEP = enum.auto()
    #: `_give` has given the program a step, which is neither averaged nor counted yet.
    IN_LOCAL_STEP = enum.auto()


class Standing(enum.Enum):
    """How much of the members' state this process has. `_begin_step` makes a newcomer, and `_catch_up` a member."""

    MEMBER = enum.auto()
    #: The process has got the kept memory, and has yet to compare the rest of its state with the members'.
    NEWCOMER = enum.auto()
    #: The process is known to lack a part of that state, and so contributes nothing.
    IDLE_NEWCOMER = enum.auto()


class _Checkpoint(NamedTuple):
    """What `load_state_dict` was given. A member keeps it until its first step begins."""

    state: Mapping[str, memoryview]
    checksum: Optional[int]  #: of the weights that belong to its outer steps
    is_in_local_step: bool  #: whether the step in which it was saved has yet to be counted


class _Claim(NamedTuple):
    """What a founder has to begin with. All founders take the state of the first rank with the greatest claim."""

    saved_at: int  #: the step of its checkpoint, or -1
    has_its_weights: bool  #: whether its module belongs to that checkpoint
    is_loaded: bool


@dataclasses.dataclass
class _Founding:
    """What a founder carries from one attempt to the next."""

    own: _Claim
    best: _Claim  #: of all that it has heard of
    progress: Progress  #: which belongs to `own`


class Member(abc.ABC):
    """Founds or joins the group, counts steps and batches, and hands the state to newcomers. A subclass is a strategy
    for keeping the members' models together. `Group` describes the public methods."""

    _exchanges: OuterSteps | Gradients  # A subclass makes this field before it calls __init__.

    def __init__(self, comm: Comm, weights: ModuleWeights, masters: MasterWeights, keep: Sequence[Any]) -> None:
        self.comm = comm
        self._weights = weights
        self._masters = masters
        self._parameter_groups = self._count_parameter_groups()
        self._every = int(comm.config_value("every"))
        self._state = TrainingState(self.comm, weights, weights.optimisers.named, keep)
        self._share(0)
        with contextlib.suppress(PeerError):  # All have the state if one returns. `_found` goes on with the survivors.
            self.comm.barrier()
        self._state.keep_memory()
        self._progress = Progress()
        self._kept_progress = KeptProgress(self.comm)
        self._phase = Phase.BEFORE_STEPS
        self._standing = Standing.MEMBER
        self._has_loaded = False  # The program has loaded weights, which `_catch_up` has yet to hand round.
        self._checkpoint: Optional[_Checkpoint] = None
        self._step = Step(0, 0, -1, 0)  # the library's step that has begun last
        self._length = 1  # the program's steps in that step of the library, unless a flush ends it

    @property
    def rank(self) -> int:
        return self.comm.rank

    @property
    def _is_in_step(self) -> bool:
        return self._phase in (Phase.IN_STEP, Phase.IN_LOCAL_STEP)

    @property
    def _note(self) -> Note:
        """What this process has to tell the members."""
        is_new, is_idle = self._standing is not Standing.MEMBER, self._standing is Standing.IDLE_NEWCOMER
        return Note(loaded=self._has_loaded, new=is_new, idle=is_idle)

    def steps(self, stop: int, start: Optional[int]) -> Iterator[Step]:
        if self._phase is not Phase.BEFORE_STEPS:
            refuse("steps() is for the whole training, since a newcomer begins at any step: find epochs by step.number")
        self._phase = Phase.BETWEEN_STEPS
        stop = operator.index(stop)
        self._found(stop, None if start is None else operator.index(start))
        while True:
            step = self._step if self._is_in_step else self._begin_step()
            if self._progress.stop != stop:
                self._leave()
                refuse(f"the members train until step {self._progress.stop}, this process until {stop}")
            if self._is_at_end():
                return self._end_training()
            yield from self._steps_within(step)

    def state_dict(self) -> dict[str, Any]:
        progress = copy_of(json.dumps(self._saved_progress()).encode(), tensor_room)
        return {**self._exchanges.state_dict(), PROGRESS: progress}

    def load_state_dict(self, state: StateDict) -> None:
        if self._phase is not Phase.BEFORE_STEPS:
            refuse("load a Group's state before steps(). To return to earlier weights, load only the module's state")
        if PROGRESS not in state:
            refuse(f"the checkpoint is not a Group's: it has {', '.join(state) or 'nothing'}")
        self._expect_same_parameters()
        state = migrate.of_group(state, self.comm, self._weights)
        self._restore({name: memory(each) for name, each in state.items()})

    def close(self) -> None:
        self._leave()

    # ---- What each strategy does in its own way ----------------------------------------------------------------------

    @abc.abstractmethod
    def average(self, weight: Optional[float]) -> Optional[float]: ...

    @abc.abstractmethod
    def flush(self) -> None: ...

    @abc.abstractmethod
    def reset(self) -> None: ...

    @abc.abstractmethod
    def _start(self, resumes: bool) -> None:
        """Called when the founders agree on their state and progress. resumes: whether these are a checkpoint's."""

    @abc.abstractmethod
    def _steps_within(self, step: Step) -> Iterator[Step]:
        """Yields the program's steps that belong to this step of the library, and ends the library's step."""

    @abc.abstractmethod
    def _has_just_loaded(self) -> bool:
        """Whether the program has loaded weights since the last exchange, and `_catch_up` must hand them round."""

    @abc.abstractmethod
    def _share_midway(self, root: int, takes: bool = True) -> None:
        """Like `_share`, but only for what all members have alike in the midst of a training."""

    # ---- The beginning and the end -----------------------------------------------------------------------------------

    def _found(self, stop: int, start: Optional[int]) -> None:
        """The founders take over what the program has loaded since the Group was made. A newcomer does this alone."""
        self._expect_same_parameters()
        is_loaded, checkpoint = self._was_loaded_before_start(), self._checkpoint
        checksum = None if checkpoint is None else checkpoint.checksum
        has_its_weights = checksum is None or checksum == self._weights.checksum()
        own = _Claim(-1 if checkpoint is None else self._progress.steps, has_its_weights, is_loaded)
        founding = _Founding(own, own, self._progress)
        while True:
            try:
                self._begin_together(founding, stop, start)
                return self.comm.barrier()
            except PeerError:
                if self.comm.regroup():
                    return None

    def _begin_together(self, founding: _Founding, stop: int, start: Optional[int]) -> None:
        root, resumes = self._take_best_state(founding)
        progress = dataclasses.replace(founding.progress, stop=stop)
        if start is not None and not resumes:  # as if these ranks had made the steps before
            progress.next_batch = -(-start // self._every) * self._every * self.comm.size
        progress.steps = progress.steps if start is None else start
        progress.first_batch = progress.next_batch
        host, *fields = gather_json(self.comm, [socket.gethostname(), *dataclasses.astuple(progress)])[root]
        self._progress = Progress(*fields)
        if resumes:
            tell_of_checkpoint(self.comm, self._progress.steps, root, host)
        self._has_loaded = False
        self._start(resumes)

    def _take_best_state(self, founding: _Founding) -> tuple[int, bool]:
        """Returns the rank whose state all founders now have, and whether that state is a checkpoint's."""
        everybodys = gather_json(self.comm, [founding.own, founding.best])
        claims = [_Claim(*own) for own, _ in everybodys]
        best = founding.best = max(_Claim(*heard) for _, heard in everybodys)
        if best not in claims:
            self._leave()
            refuse("the only member with the loaded state has died while it handed that state round: start again")
        root = claims.index(best)
        if not best.has_its_weights and self.rank >= 0:  # A newcomer gets the members' state anyway.
            self._leave()
            refuse(f"the module of rank {root} {OTHER_WEIGHTS}")
        resumes = best.saved_at >= 0
        all_resume = resumes and all(each.saved_at == best.saved_at and each.has_its_weights for each in claims)
        if resumes and not all_resume:
            state = broadcast_state(self.comm, self._checkpoint.state if self._checkpoint else {}, root)
            if founding.own.saved_at != best.saved_at:
                self._restore(state)
                founding.progress = self._progress
        if all_resume:
            self._share_midway(root)
        else:
            self._share(root)
        founding.own = best
        return root, resumes

    def _was_loaded_before_start(self) -> bool:
        return self._weights.were_loaded() or self._has_loaded

    def _saved_progress(self) -> dict[str, int]:
        is_uncounted = self._phase is Phase.IN_LOCAL_STEP or self._resumes_in_local_step()
        return {**self._progress.saved(), "is_uncounted": is_uncounted, "rank": self.rank}

    def _resumes_in_local_step(self) -> bool:
        return self._checkpoint is not None and self._checkpoint.is_in_local_step

    def _restore(self, state: Mapping[str, memoryview]) -> None:
        progress = json_in(state[PROGRESS])
        is_own, is_uncounted = progress.pop("rank") == self.rank, progress.pop("is_uncounted")
        checksum = progress.pop("weights", None)
        saved = {name: each for name, each in state.items() if name != PROGRESS}
        self._exchanges.drop_state()  # the residuals of several states would add up
        self._exchanges.load_state_dict(saved, with_residuals=is_own)
        self._progress = Progress.restored(progress)
        self._checkpoint = _Checkpoint(state, checksum, is_uncounted)

    def _is_at_end(self) -> bool:
        return self._progress.steps >= self._progress.stop

    def _end_training(self) -> None:
        self._phase = Phase.BETWEEN_STEPS
        self.comm.step_end()
        with self._between_steps() as is_member:
            if is_member:
                self._catch_up()
                self._finish_flush()
                self._expect_no_drift()

    def _leave(self) -> None:
        if self._is_in_step:
            self._phase = Phase.BETWEEN_STEPS
        self._weights.close()
        self.comm.close()

    # ---- Steps -------------------------------------------------------------------------------------------------------

    def _begin_step(self) -> Step:
        """Of the library: all up to the next exchange. A process that is no member gets the members' state here."""
        with self._weights.layers.unchanged():
            self._expect_same_parameters()
            self._state.offer()
        self._kept_progress.offer(self._progress)
        step = self._step = self.comm.step_begin()
        self._phase = Phase.IN_LOCAL_STEP if self._resumes_in_local_step() else Phase.IN_STEP
        self._checkpoint = None
        members = self._kept_progress.taken()
        if members is not None:
            self._progress, self._phase, self._has_loaded = members, Phase.IN_STEP, False
            self._standing = Standing.NEWCOMER if self._state.take() else Standing.IDLE_NEWCOMER
            self._accept_weights()
        self.comm.set_step(self._progress.steps)
        self._length = self.comm._steps_until_due(self._progress.local_steps)
        if step.rank >= 0:
            end = self._first_batch(step) + (step.size - step.rank) * self._length
            self._progress.next_batch = max(self._progress.next_batch, end)
        return step

    def _first_batch(self, step: Step) -> int:
        """Each of the library's batch numbers stands for `every` numbers, so members that have begun the step in
        different views get different numbers. The members of one view take theirs without gaps."""
        rank = max(step.rank, 0)
        return self._progress.first_batch + (step.batch - rank) * self._every + rank * self._length

    def _give(self, step: Step, index: int) -> Step:
        """The program's step number `index` within a step of the library."""
        self._phase = Phase.IN_LOCAL_STEP
        self.comm.set_step(self._progress.steps)
        self._progress.steps += 1
        batch = self._first_batch(step) + index
        rank = -1 if self._standing is Standing.IDLE_NEWCOMER else step.rank
        return step._replace(number=self._progress.steps - 1, batch=batch, rank=rank)

    def _count_batches_of_newcomers(self, heard: Note) -> None:
        """A newcomer that is let in during a step has a batch beyond those of the step's members."""
        self._progress.next_batch += (heard.ranks + heard.new) * self._every if heard.new else 0

    # ---- Between steps -----------------------------------------------------------------------------------------------

    @contextlib.contextmanager
    def _between_steps(self) -> Iterator[bool]:
        """Yields whether this process takes part. Collectives between steps fail when the members change. That is no
        error: the next step goes on with the new members, whose notes ask again for what they still lack."""
        with contextlib.suppress(PeerError):
            yield self.rank >= 0

    def _catch_up(self) -> None:
        """Newcomers get what they still lack. After a load all members get the state of the one that loaded last."""
        has_just_loaded = self._has_just_loaded()
        self._has_loaded |= has_just_loaded
        is_member = self._standing is Standing.MEMBER
        everybodys = gather_json(self.comm, [is_member, has_just_loaded, self._has_loaded])
        root = everybodys.index(max(everybodys))
        has_loaded = bool(everybodys[root][2])
        if has_loaded or not all(is_old for is_old, *_ in everybodys):
            self._share_midway(root, takes=has_loaded or not is_member)
        self._standing, self._has_loaded = Standing.MEMBER, False

    def _share(self, root: int, *, takes: bool = True, trained: bool = True) -> None:
        """trained: whether the trained weights and the optimiser's moments are shared too."""
        with self._masters.writing():
            self._weights.share(self.comm, root, trained=trained, takes=takes)
        self._state.share(root, moments=trained, takes=takes)
        self._weights.were_loaded()  # a kept object may have loaded the module

    def _finish_flush(self) -> None:
        self._weights.finish_flush(self.comm)

    def _accept_weights(self) -> None:
        self._weights.were_loaded()

    def _expect_no_drift(self) -> None:
        """Only the members that differ from most others leave, so that a newcomer's mistake ends nobody else."""
        found = find_drift(self.comm, self._weights.parameters)
        cure = (
            "Members must apply the same changes: put every scheduler into keep=, and decide by numbers that all "
            "members have alike"
        )
        if self.rank in found:
            sentence = found[self.rank]
            self._leave()
            raise Error(Status.MISMATCH, f"after step {self._progress.steps - 1} {sentence}. {cure}")
        for sentence in found.values():
            warn_for_job(self.comm, f"gossamer: a member leaves, since {sentence}. {cure}", RuntimeWarning, 2)

    def _change(self) -> Optional[str]:
        if self._count_parameter_groups() != self._parameter_groups:
            return "the optimiser has got another group of parameters"
        return self._weights.selection.change()

    def _count_parameter_groups(self) -> int:
        return sum(len(each.param_groups) for each in self._weights.optimisers.named)

    def _expect_same_parameters(self) -> None:
        change = self._change()
        if change is not None:
            refuse(
                f"{change} since the Group was made, and a newcomer could not know of parameters that are replaced, "
                "cast or unfrozen: close the Group, make a new one, and go on by steps(stop, start=…). Layers that "
                "take turns must all require gradients when the Group is made"
            )
