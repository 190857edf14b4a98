"""Outer steps of a model under any framework: the core of `torch.Outer`, `torch.Group` and `keras.Outer`.

The library computes the pseudo-gradients, averages them, and moves the global parameters, which the manual calls the
common model. This file decides when the outer steps begin anew.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .._core.communicator import Comm
from .._core.errors import Error, Status
from .gossip_steps import GossipSteps
from .local_steps import LocalSteps
from .notes import Note, Notes, Tally
from .weights import Weights


class OuterSteps(LocalSteps):
    """Local steps under mixing=mean.

    The library takes all that has happened to the weights since the last exchange for training, and gives it momentum.
    A rank whose program has loaded or replaced weights says so in a note that travels beside its next exchange. All
    ranks then drop that exchange's result and begin anew, with the plain mean of their weights. So no rank has to know
    what the others' programs do, and ordinary exchanges wait for nothing more than before.
    """

    def __init__(self, comm: Comm, weights: Weights) -> None:
        self._notes = Notes(comm)
        self._has_adam = False  # on any rank, by the last notes
        super().__init__(comm, weights)

    def flush(self) -> None:
        self._synchronise(flushes=True)
        self._weights.finish_flush(self._comm)

    def _make_due_exchange(self) -> None:
        self._synchronise(flushes=False)

    def _synchronise(self, flushes: bool) -> None:
        """`OuterMember._synchronise` makes the same calls, within the steps of a group."""
        self._moments.collect()
        heard = self.exchange(flushes)
        self.share_after(heard)
        if heard.begins_anew:
            self.begin_anew()
            self.exchange(flushes=True)
        elif not flushes:
            self.share_moments(waits=not self._is_late)
        self.expect_recovery()

    def share_moments(self, waits: bool) -> None:
        """Collective, after an outer step. Without `waits` the next call that is due applies the result."""
        if self._has_adam and self._moments.are_due(self.steps_since_anew):
            self._moments.post()
            if waits:
                self._moments.collect()

    def _about_moments(self) -> dict[str, Any]:
        return {"has_adam": self._has_adam, "sums_of_moments": self._moments.state()}

    def _resume_moments(self, about: Mapping[str, Any]) -> None:
        self._has_adam = about.get("has_adam", False)
        self._moments.load(about.get("sums_of_moments", ()))

    def _mix(self, mine: Note, ends_step: bool) -> Tally:
        has_trained = self.steps_since_anew > 0 or not mine.flushes  # The program may make its optimiser after us.
        tally = super()._mix(mine._replace(adam=self._moments.are_kept(may_search=has_trained)), ends_step)
        if tally.notes.ranks:
            self._has_adam = tally.notes.adam > 0
        return tally

    def _steps_to_rest(self) -> float:
        return self._every

    def _mix_beside_notes(self, mine: Note, ends_step: bool) -> Tally:
        notes, flushes = self._notes, bool(mine.flushes)
        if flushes and notes.are_under_way:
            notes.collect()  # ranks repeat what they have said in these
        # Under late= one call posts the notes and the next collects them, as it does the weights. But all
        # that a group's step has posted ends with that step.
        only_posts = self._is_late and not (ends_step or flushes or notes.are_under_way)
        if not notes.are_under_way:
            notes.post(mine, None if flushes else self._same_steps.checksum())
        if flushes and not ends_step:
            tally = notes.collect()  # first, since ranks in different fragments would never meet
            if tally.notes.flushes != tally.notes.ranks:
                raise Error(Status.MISMATCH, f"only {tally.notes.flushes} of {tally.notes.ranks} ranks flush")
            self._mix_vectors(flushes, ends_step)
            return tally
        try:
            self._mix_vectors(flushes, ends_step)
        except Error as error:
            if error.status == Status.NUMERIC:  # the training may go on
                notes.collect()
            raise
        return Tally(Note(ranks=0), None, ()) if only_posts else notes.collect()


def outer_steps_for(comm: Comm, weights: Weights) -> LocalSteps:
    """Collective. The local steps that suit the communicator's mixing=."""
    return (OuterSteps if comm.config_value("mixing") == "mean" else GossipSteps)(comm, weights)
