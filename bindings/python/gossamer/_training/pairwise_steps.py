"""Gossip that waits for nobody: the core of `torch.Gossip` under mixing=pairwise."""

from __future__ import annotations

import contextlib

from .._core.communicator import Comm, Tensor
from .._core.errors import Error, refuse
from .._core.states import StateDict
from .gossip_steps import GossipSteps
from .local_steps import Origin
from .shared_moments import as_bfloat16
from .weights import Weights

_STEPS_BETWEEN_MOMENTS = 4


class PairwiseSteps(GossipSteps):
    """A step adds the exchanges that have ended, and offers the new model. The library makes the exchanges meanwhile.
    Each rank counts its own steps."""

    _AFTER_LOADS = "call flush() on all ranks"

    def __init__(self, comm: Comm, weights: Weights) -> None:
        self._made = 0  # steps since the ranks have begun anew
        super().__init__(comm, weights)

    def start(self, root: int = 0) -> None:
        self._weights.share(self._comm, root, trained=True)
        self.begin_anew()
        self._same_steps.remember_weights()
        self._weights.keep_spare_buffers()
        self._pull()

    @property
    def steps_since_anew(self) -> int:
        return self._made

    def step(self) -> None:
        self._expect_no_load()  # by `reset`
        super().step()

    def drop_state(self) -> None:
        super().drop_state()
        self._made = 0

    def add_ended_exchanges(self) -> None:
        """For a checkpoint. These exchanges hold steps that the partners no longer have."""
        is_loaded = self._origin is not Origin.TRAINED or self._weights.were_loaded(forgets=False)
        if is_loaded or self._weights.have_changed() or not self._weights.are_finite():
            return
        for vector in self._vectors:
            vector.read()
            with contextlib.suppress(Error):  # A checkpoint is needed most after the communicator has failed.
                vector.tensor.pull(vector.values)
            vector.write()

    def load_state_dict(self, state: StateDict, *, with_residuals: bool = True) -> None:
        self._end_exchanges()  # They would bring former weights into the loaded weights.
        super().load_state_dict(state, with_residuals=with_residuals)

    def _expect_neighbours_to_begin_anew(self) -> None:
        refuse("layers were frozen, unfrozen, replaced or cast: under mixing=pairwise call flush() on all ranks next")

    def _register(self) -> None:
        super()._register()
        if self._moment_sums is not None:  # From now on this rank replies.
            self._moment_sums.pull(as_bfloat16(self._moments.zeros()))

    def _share_moments(self, tensor: Tensor) -> None:
        """The sums are averaged in pairs, as the weights are."""
        if self._made % _STEPS_BETWEEN_MOMENTS != 1 or self._comm.size == 1:
            return
        own = self._moments.sums()
        mixed = own[:]
        if tensor.pull(as_bfloat16(mixed)):
            self._moments.fit(own, mixed)
            own = self._moments.sums()
        tensor.push(as_bfloat16(own))

    def _take_mean(self) -> None:
        """The exchange of a flush has taken it. But after a death a rank may have kept loaded weights."""
        if self._survives:
            super()._take_mean()
            self._pull()

    def _mix_vectors(self, flushes: bool, ends_step: bool) -> None:
        if flushes:
            self._end_exchanges()
            self._pull()  # From now on this rank replies again.
            return
        self._made += 1
        if not self._weights.have_changed():
            self._pull()
            rate = self._weights.learning_rate()
            for vector in self._vectors:
                vector.tensor._correct_drift(rate)
                vector.tensor.push(vector.values)

    def _end_exchanges(self) -> None:
        """Collective. Leaves the mean in the vectors."""
        for vector in self._vectors:
            vector.tensor.mix_mean(vector.values)

    def _pull(self) -> None:
        for vector in self._vectors:
            vector.tensor.pull(vector.values)
