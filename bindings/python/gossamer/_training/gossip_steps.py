"""Rounds of gossip for a model under any framework: the core of `torch.Gossip`, and of an `Outer` with neighbours."""

from __future__ import annotations

import array
import math
from collections.abc import Mapping
from typing import Callable, Optional

from .._checks.replicas import gather_json
from .._core.communicator import Comm, Tensor
from .._core.errors import Error, Status, refuse
from .local_steps import LocalSteps, Origin
from .neighbours import is_one_ranks_state, is_survived, read_step
from .notes import Note, Tally
from .shared_moments import as_bfloat16
from .weights import Vector, Weights


class GossipSteps(LocalSteps):
    """A step waits only for the neighbours, and may outlive other ranks. So the ranks hear each other's notes only in a
    flush, or when all of them begin anew in the same step. Until then a rank heals itself, and refuses what it cannot
    honour."""

    _SAME_CALLS = (
        "All ranks must take equally many steps, and load checkpoints of one step. They must call flush() and reset(), "
        "and change layers, in the same step"
    )
    _AFTER_LOADS = "call flush() on all ranks. If all ranks load, you may call reset() on all ranks instead"
    _BEGINS_ANEW_AFTER_LOADS = False

    def __init__(self, comm: Comm, weights: Weights) -> None:
        self._first_checksum: Optional[int] = None  # after this rank's first own step, until the ranks compare it
        self._survives = comm.config_value("on_failure") == "continue"
        self._flag = array.array("d", [0])
        if self._survives or comm.config_value("mixing") == "pairwise":
            self._flags = comm.tensor("flags of the ranks", self._flag, codec="identity")
        self._moment_sums: Optional[Tensor] = None  # unless no rank has Adam
        super().__init__(comm, weights)

    def share_of_ranks(self, flag: bool) -> float:
        """Collective, under on_failure=continue or pairwise. The share of the living ranks that pass True."""
        self._flag[0] = flag
        self._flags.mix_mean(self._flag)
        return self._flag[0]

    def flush(self) -> None:
        super().notice_loads()
        failure = self._flush_with_neighbours()
        if self._meet_all_ranks():
            self.begin_anew()
            failure = self._flush_with_neighbours()
        if self._survives:
            self._expect_all_or_none_loaded()
        self._take_mean()
        try:
            self._weights.finish_flush(self._comm)
        except Error as error:
            if not is_survived(error, self._comm):
                raise
            self._weights.finish_flush_among_survivors()
        if failure is not None:
            raise failure
        self.expect_recovery()

    def notice_loads(self) -> None:
        was_reset = self._origin is Origin.LOADED
        super().notice_loads()
        if not was_reset:
            self._expect_no_load()

    def _expect_no_load(self) -> None:
        """In a step no note can tell the other ranks, and a round would blend the weights with older weights."""
        if self._origin is Origin.LOADED:
            refuse(f"rank {self._comm.rank} has loaded weights, so a step cannot come next: {self._AFTER_LOADS}")

    def _make_due_exchange(self) -> None:
        try:
            begins_anew = self.exchange(flushes=False).begins_anew
        except Error as error:
            if error.status == Status.NUMERIC and self._moment_sums is not None:  # The other ranks go on.
                self._share_moments(self._moment_sums)
            raise
        if begins_anew:
            self._expect_neighbours_to_begin_anew()
            self._meet_all_ranks()
            self.begin_anew()
            self.exchange(flushes=True)
        elif self._moment_sums is not None:
            self._share_moments(self._moment_sums)
        self.expect_recovery()

    def _register(self) -> None:
        """Under on_failure=continue only a tensor from before the first death can carry a mean."""
        super()._register()
        if self._moment_sums is not None:
            self._moment_sums.close()
            self._moment_sums = None
        if any(gather_json(self._comm, self._moments.are_kept())):
            sums = as_bfloat16(self._moments.zeros())
            self._moment_sums = self._comm.tensor("sums of the second moments", sums, codec="identity")

    def _share_moments(self, tensor: Tensor) -> None:
        if self._moments.are_due(self.steps_since_anew):
            own, mean = self._moments.sums(), self._moments.zeros()
            tensor.mix_mean(as_bfloat16(own), out=as_bfloat16(mean))
            self._moments.fit(own, mean)

    def _expect_neighbours_to_begin_anew(self) -> None:
        """Makes the first round of a new count. A neighbour that trains on gets MISMATCH at once, whereas a call of all
        ranks would wait for that neighbour until the timeout."""
        self._step_offset = self.end_of_period(self.steps)
        self.drop_state()
        self._mix(Note(flushes=True), ends_step=False)

    def _flush_with_neighbours(self) -> Optional[Error]:
        """Returns NUMERIC, since only some ranks get that status from a round, and the other ranks go on."""
        try:
            self.exchange(flushes=True)
        except Error as error:
            if error.status != Status.NUMERIC:
                raise
            return error
        return None

    def _meet_all_ranks(self) -> bool:
        """Collective. Gives ranks the weights that they lack. Returns whether all ranks must begin anew."""
        has_changed, checksum, self._first_checksum = self._weights.have_changed(), self._first_checksum, None
        mine = Note(loaded=self._origin is Origin.LOADED, changed=has_changed, nonfinite=self._nonfinite.needs_healing)
        try:
            notes, checksums = zip(*gather_json(self._comm, [mine, checksum]))
            heard = Note(*map(sum, zip(*notes)))
            self.share_after(heard)
        except Error as error:
            if has_changed or not is_survived(error, self._comm):
                raise
            return False
        if checksum is not None and set(checksums) == {checksum} and not heard.nonfinite:
            self._same_steps.warn()
        return heard.begins_anew

    def _expect_all_or_none_loaded(self) -> None:
        """Collective. After a death no rank can hand its weights round, and the mean would dilute them."""
        if 0 < self.share_of_ranks(self._origin is Origin.LOADED) < 1:
            refuse("only some ranks have loaded weights, and a rank is dead: load them on all ranks, and flush again")
        self._origin = Origin.TRAINED

    def _take_mean(self) -> None:
        for vector in self._vectors:
            vector.tensor.mix_mean(vector.values)
            vector.write()

    def _load(self, states: Mapping[Tensor, memoryview]) -> None:
        """Gossip begins anew if all ranks load the checkpoint of one rank."""
        failure = None
        try:
            super()._load(states)
        except Error as error:
            failure = error
        if is_one_ranks_state(self._comm, states.values(), fits=failure is None):
            self.drop_state()
        elif failure is not None:
            raise failure

    def _inspect(self, flushes: bool, note: Note) -> tuple[bool, Note]:
        is_finite, mine = super()._inspect(flushes, note)
        if is_finite:
            self._weights.keep_spare_buffers()
        else:
            self._weights.restore_spare_buffers()
        if self._first_checksum is None and not (flushes or mine.begins_anew):
            self._first_checksum = self._same_steps.checksum()
        if self._first_checksum is not None:
            self._same_steps.stop()
        return is_finite, mine

    def _steps_to_rest(self) -> float:
        return math.inf

    def _read_vector(self, vector: Vector, read: Callable[[], None]) -> None:
        read_step(vector, read)

    def _mix_beside_notes(self, mine: Note, ends_step: bool) -> Tally:
        self._mix_vectors(bool(mine.flushes), ends_step)
        return Tally(mine, None, ())
