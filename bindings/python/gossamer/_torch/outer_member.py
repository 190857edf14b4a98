"""A member of a Group that trains by itself between outer steps."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence
from typing import Any, Optional

from .._core.communicator import Comm, Step
from .._core.errors import Error, Status
from .._core.news import warn_for_job
from .._training.outer_steps import OuterSteps
from .._training.rules import Rule
from .master_weights import MasterWeights
from .member import Member, Phase
from .module_weights import ModuleWeights
from .moments import drop_unfit_moments, mend_loaded_moments, save_moments_of_one_rank


class OuterMember(Member):
    """One step of the library has all local steps of the program up to the next exchange."""

    _exchanges: OuterSteps

    def __init__(self, comm: Comm, weights: ModuleWeights, masters: MasterWeights, keep: Sequence[Any]) -> None:
        if (mixing := comm.config_value("mixing")) != "mean":
            weights.close()
            comm.close()
            raise Error(Status.UNSUPPORTED, Rule.GROUP_WITH_GOSSIP.message(mixing=mixing))
        self._exchanges = OuterSteps(comm, weights)
        super().__init__(comm, weights, masters, keep)

    def average(self, weight: Optional[float]) -> None:
        """Local steps use the member's own gradients."""

    def flush(self) -> None:
        if self._phase is Phase.IN_LOCAL_STEP:
            self._count_local_step(flushes=True)

    def reset(self) -> None:
        self._exchanges.reset()
        if self._checkpoint is not None:  # Any weights now fit the loaded state.
            self._checkpoint = self._checkpoint._replace(checksum=None)

    def state_dict(self) -> dict[str, Any]:
        save_moments_of_one_rank()
        return super().state_dict()

    def close(self) -> None:
        try:
            if self._phase is Phase.IN_LOCAL_STEP and not self._change():
                self._count_local_step()
        finally:
            self._leave()

    # ---- The beginning and the end -----------------------------------------------------------------------------------

    def _was_loaded_before_start(self) -> bool:
        return super()._was_loaded_before_start() or self._exchanges.is_loaded

    def _start(self, resumes: bool) -> None:
        save_moments_of_one_rank()
        for optimiser in self._weights.optimisers:
            mend_loaded_moments(optimiser, self.comm.size)
        if resumes:
            self._exchanges.snapshot_weights()
        else:
            self._exchanges.begin_anew()
            self._exchanges.exchange(flushes=True)

    def _saved_progress(self) -> dict[str, int]:
        return {**super()._saved_progress(), "weights": self._weights.checksum()}

    def _is_at_end(self) -> bool:
        owes_exchange = self._phase is Phase.IN_LOCAL_STEP or self._progress.owes_flush
        return super()._is_at_end() and not owes_exchange

    def _end_training(self) -> None:
        super()._end_training()
        if self.rank < 0:
            warnings.warn(
                "gossamer: the training has ended before this process became a member. Its buffers and the objects in "
                "keep= are out of date, so save the model on a process whose group.rank is 0",
                RuntimeWarning,
                stacklevel=3,
            )

    # ---- Steps -------------------------------------------------------------------------------------------------------

    def _begin_step(self) -> Step:
        with self._masters.writing():
            return super()._begin_step()

    def _steps_within(self, step: Step) -> Iterator[Step]:
        if self._progress.owes_flush:
            self._exchange(flushes=True)
            return
        if self._phase is Phase.IN_LOCAL_STEP:  # as when the state was saved
            self._count_local_step()
        for index in range(self._length):
            if not self._is_open(step):
                return
            given = self._give(step, index)
            if step.rank >= 0:  # A follower catches up by leaving its steps out.
                yield given
            if self._is_open(step):  # otherwise the program has flushed
                self._count_local_step()

    def _is_open(self, step: Step) -> bool:
        return self._is_in_step and self._step is step

    def _count_local_step(self, flushes: bool = False) -> None:
        """Counts here, not in the library: a newcomer has the progress before it has the states of the tensors."""
        progress = self._progress
        self._exchanges.notice_loads()
        self._weights.batch_norms.end_step()
        self._masters.check()
        self._phase = Phase.IN_STEP
        if self._exchanges.has_period and not flushes and self._step.rank >= 0:
            self._follow_clock()
        is_due = self.comm._steps_until_due(progress.local_steps) == 1
        must_agree = flushes or progress.steps >= progress.stop
        if is_due and must_agree and self._exchanges.is_in_fragments:  # the fragment's turn comes a step later
            is_due = False
        else:
            progress.local_steps += 1
        if is_due or must_agree:
            self._exchange(flushes=not is_due, shares_buffers=flushes)

    def _follow_clock(self) -> None:
        """Leaves out the steps before the next exchange if the period is over."""
        progress = self._progress
        left = min(self.comm._steps_until_due(progress.local_steps) - 1, progress.stop - progress.steps)
        if self._exchanges.is_due():
            progress.steps += left
            progress.local_steps += left
        elif left > 0:
            self._exchanges.count()

    def _exchange(self, flushes: bool, shares_buffers: bool = False) -> None:
        """Ends the library's step by an outer step or a flush."""
        with self._masters.writing() as masters, self._weights.beside(masters):
            self._synchronise(flushes, shares_buffers)

    def _synchronise(self, flushes: bool, shares_buffers: bool) -> None:
        outer = self._exchanges
        self._phase = Phase.BETWEEN_STEPS
        self._expect_same_parameters()
        progress = self._progress
        progress.owes_flush = False
        while not (flushes or outer.is_due()):  # The library catches up with the count of the local steps.
            outer.count()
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
                if not (flushes or heard.begins_anew):
                    outer.share_moments(waits=True)
                if heard.new:
                    self._catch_up()
                if shares_buffers:
                    self._finish_flush()
        if lacks_weights:
            warn_for_job(
                self.comm,
                "gossamer: the members have changed while loaded weights were handed round, so the training goes on "
                "from a mean of loaded and other weights. Load the weights again",
                RuntimeWarning,
                stacklevel=2,
            )
        if heard.loaded:
            outer.begin_anew()
            self._progress.steps = min(outer.end_of_period(self._progress.steps), self._progress.stop)
            self._progress.local_steps, self._progress.owes_flush = 0, True
            self._begin_step()
            if self._progress.owes_flush:  # unless the members have gone on without this one
                self._exchange(flushes=True)
        try:
            outer.expect_recovery()
        except Error:
            self._leave()
            raise

    # ---- Between steps -----------------------------------------------------------------------------------------------

    def _has_just_loaded(self) -> bool:
        return False  # Outer steps deal with loads themselves.

    def _share_midway(self, root: int, takes: bool = True) -> None:
        """Between two exchanges each member has trained weights and moments of its own."""
        self._share(root, takes=takes, trained=False)

    def _finish_flush(self) -> None:
        with self._masters.writing():
            super()._finish_flush()
        self._state.average_kept()

    def _accept_weights(self) -> None:
        super()._accept_weights()
        self._exchanges.accept_weights()
        for optimiser in self._weights.optimisers:  # A newcomer gets a part of each member's moments.
            drop_unfit_moments(optimiser, self.comm.size)
