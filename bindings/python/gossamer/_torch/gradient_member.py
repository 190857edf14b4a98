"""A member of a Group that averages its gradients in each step."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Optional

from .._checks.replicas import expect_same_layout, is_check_due
from .._core.communicator import Comm, Step
from .._core.errors import refuse
from .._training.notes import Note
from .gradients import Gradients
from .master_weights import MasterWeights
from .member import Member, Phase, Standing
from .module_weights import ModuleWeights


class GradientMember(Member):
    """Each step of the program is one step of the library, which `average` ends."""

    _exchanges: Gradients

    def __init__(
        self, comm: Comm, weights: ModuleWeights, masters: MasterWeights, keep: Sequence[Any], weighted: bool
    ) -> None:
        expect_same_layout(comm, weights.layout())
        self._exchanges = Gradients(comm, weights.parameters, weighted)
        weights.watch_loads()
        super().__init__(comm, weights, masters, keep)
        self._heard = Note()  # what the members have said in the last average(), until it has been answered
        self._has_drifted = False

    def average(self, weight: Optional[float]) -> Optional[float]:
        if self._phase is not Phase.IN_LOCAL_STEP:
            refuse("average() belongs in a loop over group.steps(), once in each step")
        self._expect_same_parameters()
        self._phase = Phase.BETWEEN_STEPS
        self._has_loaded |= self._weights.were_loaded()
        number = self._progress.steps - 1
        checksum = self._weights.checksum() if is_check_due(number) else None
        tally, total_weight = self._exchanges.average(self._note, checksum, weight)
        self._heard, self._has_drifted = tally.notes, tally.are_alike is False
        self._count_batches_of_newcomers(tally.notes)
        return total_weight

    def flush(self) -> None:
        if self._phase is Phase.IN_LOCAL_STEP:
            refuse("flush() comes after group.average() and the optimiser's step")
        if self._phase is not Phase.BEFORE_STEPS:
            self._answer_gradients()
            with self._between_steps() as is_member:
                if is_member:
                    self._catch_up()
                    self._finish_flush()

    def reset(self) -> None:
        self._has_loaded = True

    def _start(self, resumes: bool) -> None:
        """Averaged gradients need no common model beside the module."""

    def _resumes_in_local_step(self) -> bool:
        return False  # No exchange is left over from the step in which the state was saved.

    def _steps_within(self, step: Step) -> Iterator[Step]:
        yield self._give(step, 0)
        if self._phase is Phase.IN_LOCAL_STEP:
            refuse(f"step {self._progress.steps - 1} has ended without group.average()")
        self._answer_gradients()

    def _answer_gradients(self) -> None:
        """Does what the notes of average() have asked for, now that the optimiser has made its step."""
        heard, has_drifted = self._heard, self._has_drifted
        self._heard, self._has_drifted = Note(), False
        with self._between_steps() as is_member:
            if not is_member:
                if heard.loaded:
                    self._standing = Standing.IDLE_NEWCOMER
            elif heard.loaded or heard.new:
                self._catch_up()
            elif has_drifted:
                self._expect_no_drift()

    def _has_just_loaded(self) -> bool:
        return self._weights.were_loaded()

    def _share_midway(self, root: int, takes: bool = True) -> None:
        self._share(root, takes=takes)
