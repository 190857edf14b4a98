"""A training of PyTorch whose ranks die, return and join."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import operator
import warnings
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NoReturn, Optional

import torch

from .._checks.replicas import broadcast_state, expect_same_layout, find_drift, gather_json, is_check_due
from .._core.closing import Closing
from .._core.communicator import Comm, Stats, Step, as_weight
from .._core.config import says, with_defaults, with_outer_defaults
from .._core.errors import Error, PeerError, Status, refuse
from .._training.notes import Note
from .._training.outer_steps import OuterSteps
from .._training.progress import KeptProgress, Progress
from .._training.turns import Turns
from .gradients import Gradients
from .module_weights import ModuleWeights
from .training_state import TrainingState

_PROGRESS = "progress of the group"  # a key of state_dict(); the others are names of tensors


class Group(Closing):
    """Ranks that go on training when some of them die, and that let newcomers join.

    Use it in place of DistributedDataParallel where machines come and go (docs/python.md, docs/members.md)::

        with gossamer.torch.Group(model, optimizer, "codec=int8") as group:
            for step in group.steps(10_000):
                loss_of(model, batches[step.batch]).backward()
                group.average()
                optimizer.step()
                optimizer.zero_grad()

    The founders begin with the parameters, buffers, optimiser and kept objects of rank 0. A newcomer gets those of the
    members. The members compare their parameters every 100 steps, and a member that has drifted raises an `Error`.

    Args:
        module: The model, without DistributedDataParallel around it.
        optimizer: The module's optimiser.
        config: Settings as text (docs/configuration.md). With `every=` the members take outer steps, as under `Outer`,
            instead of averaging their gradients.
        group: How the founders find each other, as for `gossamer.Comm`.
        keep: Further objects that all members have alike, such as a scheduler of the learning rate. Each needs
            `state_dict()` and `load_state_dict()`.
        weighted: Whether the members give `average` a weight in each step. All members must pass the same value.

    Attributes:
        comm: The `gossamer.Comm` of the group.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        optimizer: torch.optim.Optimizer,
        config: str = "",
        group: Any = None,
        *,
        keep: Sequence[Any] = (),
        weighted: bool = False,
    ) -> None:
        is_outer = says(config, "every")
        if is_outer and weighted:
            refuse("weighted=True is for gradients, and under every= the members take outer steps: leave one out")
        self._is_weighted = weighted
        self._weights = ModuleWeights(module, optimizer, "Group")
        self._optimizer = optimizer
        self._parameter_groups = len(optimizer.param_groups)
        known = set(map(id, self._weights.parameters.values()))
        if any(x.requires_grad and id(x) not in known for each in optimizer.param_groups for x in each["params"]):
            refuse("the optimiser trains parameters that the module has not, and that ranks would not average")
        config = with_outer_defaults(config) if is_outer else with_defaults(config, nonfinite="spread")
        self.comm = Comm(with_defaults(config, on_failure="shrink"), group)
        if is_outer and (mixing := self.comm.config_value("mixing")) != "mean":
            self._leave()
            raise Error(Status.UNSUPPORTED, f"a Group trains one model: take mixing=mean, not mixing={mixing}")
        self._turns = Turns.of(self.comm)
        self._every = self._turns.every
        self._exchanges: OuterSteps | Gradients
        if is_outer:
            self._exchanges = OuterSteps(self.comm, self._weights)
        else:
            expect_same_layout(self.comm, self._weights.layout())
            self._exchanges = Gradients(self.comm, self._weights.parameters, weighted)
            self._weights.watch_loads()
        self._state = TrainingState(self.comm, module, optimizer, keep)
        self._share(0)
        self._state.keep_memory()
        self._progress = Progress()
        self._kept_progress = KeptProgress(self.comm)
        self._has_begun = False  # steps()
        self._resumed: Optional[Mapping[str, bytes]] = None  # what load_state_dict() was given
        self._resumed_checksum: Optional[int] = None  # of the weights that belong to those outer steps
        self._is_uncounted = False  # the program has been given a step that is neither averaged nor counted yet
        self._note = Note()  # what this process has to tell the members
        self._open: Optional[Step] = None  # the library's step, while it is under way
        self._length = 1  # the program's steps in that step of the library, unless a flush ends it
        self._heard = Note()  # what the members have said in the last average(), until it has been answered
        self._has_drifted = False

    @property
    def rank(self) -> int:
        """This process's rank, which changes with the members. It is -1 while the process is no member."""
        return self.comm.rank

    def steps(self, stop: int, start: Optional[int] = None) -> Iterator[Step]:
        """Yields all steps of the training. After the last step all members have the same parameters and buffers.

        Args:
            stop: The number of steps in the whole training. A newcomer begins where the members are.
            start: The number of the first step. The default is 0, or after `load_state_dict` the step that follows the
                checkpoint.
        """
        if self._has_begun:
            refuse("steps() is for the whole training, since a newcomer begins at any step: find epochs by step.number")
        self._has_begun = True
        stop = operator.index(stop)
        self._found(stop, None if start is None else operator.index(start))
        while True:
            step = self._open or self._begin_step()
            if self._progress.stop != stop:
                self._leave()
                refuse(f"the members train until step {self._progress.stop}, this process until {stop}")
            if self._progress.local_steps == Progress.BEGINS_ANEW:
                self._exchange(flushes=True)
            elif self._is_uncounted and isinstance(self._exchanges, OuterSteps):  # as when the state was saved
                self._count_local_step()
                yield from self._local_steps(step)
            elif self._progress.steps >= stop:
                return self._end_training()
            elif isinstance(self._exchanges, OuterSteps):
                yield from self._local_steps(step)
            else:
                yield self._give(step, 0)
                if self._is_uncounted:
                    refuse(f"step {self._progress.steps - 1} has ended without group.average()")
                self._answer_gradients()

    def average(self, weight: Optional[float] = None) -> Optional[float]:
        """Replaces the gradients by their mean over all living members. Call it once in each step, before the gradients
        are clipped or used. A parameter for which no member has a gradient gets none. Does nothing under `every=`.

        Args:
            weight: Under `weighted=True`: this member's weight in this step, such as its number of samples. The
                gradients of a member with weight 0 do not count, and may be NaN or missing.

        Returns:
            The sum of the weights of the members whose gradients are in the mean, or None without `weighted=True`.
        """
        if weight is not None and not self._is_weighted:
            refuse(f"average() got the weight {weight}: make the Group with weighted=True on all members")
        if weight is None and self._is_weighted:
            refuse("the Group has weighted=True: give average() a weight in each step, and 0 if there are no samples")
        weight = None if weight is None else as_weight(weight)
        if isinstance(self._exchanges, OuterSteps):
            return None
        if not self._is_uncounted:
            refuse("average() belongs in a loop over group.steps(), once in each step")
        self._expect_same_parameters()
        self._is_uncounted, self._open = False, None
        self._note = self._note._replace(loaded=self._note.loaded | self._weights.were_loaded())
        number = self._progress.steps - 1
        checksum = self._weights.checksum() if is_check_due(number) else None
        tally, total_weight = self._exchanges.average(self._note, checksum, weight)
        self._heard, self._has_drifted = tally.notes, tally.are_alike is False
        self._count_batches_of_newcomers(tally.notes)
        return total_weight

    def flush(self) -> None:
        """Gives all members the same parameters and buffers, as `Outer.flush` does. All members call it in the same
        step, after the optimiser's step, or after they have left the loop by `break`."""
        if isinstance(self._exchanges, OuterSteps):
            if self._open and self._is_uncounted:
                self._count_local_step(flushes=True)
        elif self._is_uncounted:
            refuse("flush() comes after group.average() and the optimiser's step")
        elif self._has_begun:
            self._answer_gradients()
            with self._between_steps() as is_member:
                if is_member:
                    self._catch_up()
                    self._weights.share_buffers(self.comm)

    def reset(self) -> None:
        """Says that the program has overwritten the parameters, as `Outer.reset` does. `load_state_dict` of the module
        needs no such call."""
        if isinstance(self._exchanges, OuterSteps):
            self._exchanges.reset()
        else:
            self._note = self._note._replace(loaded=1)

    def state_dict(self) -> dict[str, bytes]:
        """The numbers of the next step and batch, what the codecs remember, and under `every=` the common model with
        its momentum. Call it after the optimiser's step, and save the result with the module and the optimiser. One
        member's checkpoint is enough."""
        progress = {**dataclasses.asdict(self._progress), "is_uncounted": self._is_uncounted, "rank": self.rank}
        if isinstance(self._exchanges, OuterSteps):
            progress["checksum"] = self._weights.checksum()
        return {**self._exchanges.state_dict(), _PROGRESS: json.dumps(progress).encode()}

    def load_state_dict(self, state: Mapping[str, bytes]) -> None:
        """Restores what `state_dict` has returned, before `steps`. Any number of processes may load the same
        checkpoint; only the rank that has saved it takes its residuals. Founders that have loaded an older checkpoint,
        or none, get the newest one, with the module and the optimiser that belong to it."""
        if self._has_begun:
            refuse("load a Group's state before steps(). To return to earlier weights, load only the module's state")
        if _PROGRESS not in state:
            refuse(f"the checkpoint is not a Group's: it has {', '.join(state) or 'nothing'}")
        self._expect_same_parameters()
        self._restore(state)

    def stats(self) -> Stats:
        """Bytes and times so far, on this rank."""
        return self.comm.stats()

    def close(self) -> None:
        """Leaves the group. If the program has left its loop by `break` in a step after which an outer step is due,
        that exchange is made first. Does not flush."""
        try:
            if isinstance(self._exchanges, OuterSteps) and self._open and self._is_uncounted and not self._change():
                self._count_local_step()
        finally:
            self._leave()

    def __getstate__(self) -> NoReturn:
        refuse("a Group has connections, which cannot be pickled: save its state_dict()")

    # ---- The beginning and the end ---------------------------------------------------------------------------------

    def _found(self, stop: int, start: Optional[int]) -> None:
        """The founders take over what the program has loaded since the Group was made. A newcomer does this alone."""
        self._expect_same_parameters()
        is_loaded = self._weights.were_loaded() or bool(self._note.loaded)
        is_loaded |= isinstance(self._exchanges, OuterSteps) and self._exchanges.is_loaded
        saved_at = -1 if self._resumed is None else self._progress.steps
        has_its_weights = self._resumed_checksum is None or self._resumed_checksum == self._weights.checksum()
        everybodys = gather_json(self.comm, [saved_at, has_its_weights, is_loaded])
        root = everybodys.index(max(everybodys))  # the first rank with the newest checkpoint
        newest, root_has_its_weights, _ = everybodys[root]
        resumes, all_resume = newest >= 0, all(theirs == newest >= 0 and whole for theirs, whole, _ in everybodys)
        if not root_has_its_weights:
            warnings.warn(
                "gossamer: the module has other weights than when the Group's state was saved, and the outer momentum "
                "takes the difference for training. Load the module from the same checkpoint",
                RuntimeWarning,
                stacklevel=3,
            )
        if resumes and not all_resume:
            state = broadcast_state(self.comm, self._resumed or {}, root)
            if saved_at != newest:
                self._restore(state)
        self._share(root, is_midway=all_resume and isinstance(self._exchanges, OuterSteps))
        progress = self._progress
        progress.stop = stop
        if start is not None and not resumes:  # as if these ranks had made the steps before
            progress.next_batch = -(-start // self._every) * self._every * self.comm.size
        progress.steps = progress.steps if start is None else start
        progress.first_batch = progress.next_batch
        everybodys = gather_json(self.comm, dataclasses.astuple(progress))
        self._progress = Progress(*everybodys[root])
        self._note, self._resumed = Note(), None
        if isinstance(self._exchanges, OuterSteps) and not resumes:
            self._exchanges.begin_anew()
            self._exchanges.exchange(flushes=True)
        elif isinstance(self._exchanges, OuterSteps):
            self._exchanges.remember()

    def _restore(self, state: Mapping[str, bytes]) -> None:
        progress = json.loads(state[_PROGRESS])
        is_own, is_uncounted = progress.pop("rank") == self.rank, progress.pop("is_uncounted")
        self._resumed_checksum = progress.pop("checksum", None)
        saved = {name: each for name, each in state.items() if name != _PROGRESS}
        self._exchanges.forget()  # the residuals of several states would add up
        self._exchanges.load_state_dict(saved, with_residuals=is_own)
        self._is_uncounted = is_uncounted and isinstance(self._exchanges, OuterSteps)
        self._progress, self._resumed = Progress(**progress), state

    def _end_training(self) -> None:
        self._open = None
        self.comm.step_end()
        if self.rank < 0 and isinstance(self._exchanges, OuterSteps):
            warnings.warn(
                "gossamer: the training has ended before this process became a member. Its buffers and the objects in "
                "keep= are out of date, so save the model on a process whose group.rank is 0",
                RuntimeWarning,
                stacklevel=3,
            )
        with self._between_steps() as is_member:
            if is_member:
                self._catch_up()
                self._weights.share_buffers(self.comm)
                self._expect_no_drift()

    def _leave(self) -> None:
        self._open = None
        self._weights.close()
        self.comm.close()

    # ---- Steps -----------------------------------------------------------------------------------------------------

    def _begin_step(self) -> Step:
        """Of the library: all up to the next exchange. A process that is no member gets the members' state here."""
        self._expect_same_parameters()
        self._state.offer()
        self._kept_progress.offer(self._progress)
        step = self._open = self.comm.step_begin()
        members = self._kept_progress.taken()
        if members is not None:
            self._progress, self._is_uncounted = members, False
            self._note = Note(new=1, idle=not self._state.take())
            self._adopt_weights()
        self._length = self._turns.steps_until_due(max(self._progress.local_steps, 0))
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
        self._is_uncounted = True
        self._progress.steps += 1
        batch = self._first_batch(step) + index
        return step._replace(number=self._progress.steps - 1, batch=batch, rank=-1 if self._note.idle else step.rank)

    def _local_steps(self, step: Step) -> Iterator[Step]:
        for index in range(self._length):
            if self._open is not step:
                return
            given = self._give(step, index)
            if step.rank >= 0:  # A follower catches up by leaving its steps out.
                yield given
            if self._open is step:  # otherwise the program has flushed
                self._count_local_step()

    def _count_local_step(self, flushes: bool = False) -> None:
        """Counts here, not in the library: a newcomer has the progress before it has the states of the tensors."""
        assert isinstance(self._exchanges, OuterSteps)
        progress = self._progress
        self._exchanges.notice_loads()
        self._is_uncounted = False
        progress.local_steps += 1
        is_due = self._turns.is_due_after(progress.local_steps)
        must_agree = flushes or progress.steps >= progress.stop
        if is_due and must_agree and self._turns.are_in_fragments:  # the fragment's turn comes a step later
            is_due = False
            progress.local_steps -= 1
        if is_due or must_agree:
            self._exchange(flushes=not is_due, shares_buffers=flushes)

    def _exchange(self, flushes: bool, shares_buffers: bool = False) -> None:
        """Ends the library's step by an outer step or a flush."""
        outer = self._exchanges
        assert isinstance(outer, OuterSteps)
        self._open = None
        self._expect_same_parameters()
        progress = self._progress
        progress.local_steps = max(progress.local_steps, 0)
        if not flushes:
            outer.count_until_due()
        heard = outer.exchange(flushes, self._note._replace(steps=progress.steps, local_steps=progress.local_steps))
        if self.rank < 0:  # The members' programs may have flushed in a step that this process has left out.
            progress.steps, progress.local_steps = heard.steps // heard.ranks, heard.local_steps // heard.ranks
        self._progress.first_batch -= self.comm.size * (self._every - self._length)  # a short step leaves no gap
        self._count_batches_of_newcomers(heard)
        lacks_weights = self.rank >= 0 and 0 < heard.loaded < heard.ranks
        with self._between_steps() as is_member:
            if is_member:
                outer.share_after(heard)
                lacks_weights = False
                if heard.new:
                    self._catch_up()
                if shares_buffers:
                    self._weights.share_buffers(self.comm)
        if lacks_weights:
            warnings.warn(
                "gossamer: the members have changed while loaded weights were handed round, so the training goes on "
                "from a mean of loaded and other weights. Load the weights again",
                RuntimeWarning,
                stacklevel=2,
            )
        if heard.loaded:
            outer.begin_anew()
            self._progress.local_steps = Progress.BEGINS_ANEW
            self._begin_step()
            if self._progress.local_steps == Progress.BEGINS_ANEW:  # unless the members have gone on without this one
                self._exchange(flushes=True)
        try:
            outer.expect_recovery()
        except Error:
            self._leave()
            raise

    def _count_batches_of_newcomers(self, heard: Note) -> None:
        """A newcomer that is let in during a step has a batch beyond those of the step's members."""
        self._progress.next_batch += (heard.ranks + heard.new) * self._every if heard.new else 0

    # ---- Between steps ---------------------------------------------------------------------------------------------

    @contextlib.contextmanager
    def _between_steps(self) -> Iterator[bool]:
        """Yields whether this process takes part. Collectives between steps fail when the members change. That is no
        error: the next step goes on with the new members, whose notes ask again for what they still lack."""
        with contextlib.suppress(PeerError):
            yield self.rank >= 0

    def _answer_gradients(self) -> None:
        """Does what the notes of average() have asked for, now that the optimiser has made its step."""
        heard, has_drifted = self._heard, self._has_drifted
        self._heard, self._has_drifted = Note(), False
        with self._between_steps() as is_member:
            if not is_member:
                self._note = self._note._replace(idle=self._note.idle or bool(heard.loaded))
            elif heard.loaded or heard.new:
                self._catch_up()
            elif has_drifted:
                self._expect_no_drift()

    def _catch_up(self) -> None:
        """Newcomers get what they still lack. After a load all members get the state of the one that loaded last."""
        is_outer = isinstance(self._exchanges, OuterSteps)  # which deal with loads themselves
        has_just_loaded = not is_outer and self._weights.were_loaded()
        self._note = self._note._replace(loaded=self._note.loaded | has_just_loaded)
        everybodys = gather_json(self.comm, [not self._note.new, has_just_loaded, self._note.loaded])
        root = everybodys.index(max(everybodys))
        has_loaded = bool(everybodys[root][2])
        if has_loaded or not all(is_old for is_old, *_ in everybodys):
            self._share(root, takes=has_loaded or bool(self._note.new), is_midway=is_outer)
        self._note = Note()

    def _share(self, root: int, *, takes: bool = True, is_midway: bool = False) -> None:
        """is_midway: between two exchanges, where each rank has trained weights and moments of its own."""
        self._weights.share(self.comm, root, trained=not is_midway, takes=takes)
        self._state.share(root, moments=not is_midway, takes=takes)
        self._weights.were_loaded()  # a kept object may have loaded the module

    def _adopt_weights(self) -> None:
        self._weights.were_loaded()
        if isinstance(self._exchanges, OuterSteps):
            self._exchanges.adopt()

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
            warnings.warn(f"gossamer: a member leaves, since {sentence}. {cure}", RuntimeWarning, stacklevel=2)

    def _change(self) -> Optional[str]:
        if len(self._optimizer.param_groups) != self._parameter_groups:
            return "the optimiser has got another group of parameters"
        return self._weights.change()

    def _expect_same_parameters(self) -> None:
        change = self._change()
        if change is not None:
            refuse(
                f"{change} since the Group was made, and a newcomer could not know of parameters that are replaced, "
                "cast, frozen or unfrozen: close the Group, make a new one, and go on by steps(stop, start=…)"
            )
