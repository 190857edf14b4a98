"""Gossip for a module of PyTorch."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Iterator, Sequence
from typing import Any, cast

import torch

from .._checks.replicas import real, share_tensors
from .._core.config import given, with_defaults
from .._core.errors import Error, refuse
from .._training.local_steps import LocalSteps
from .._training.neighbours import is_survived
from .._training.pairwise_steps import PairwiseSteps
from .._training.rules import Rule
from .islands import Island
from .optimisers import OneOrSeveral
from .outer import Outer
from .survivors import Survivors
from .vectors import Vector

_WITHOUT_ROUNDS = {"every": "1", "period": "none", "outer": "none"}


class Gossip(Outer):
    """Ranks train their own copies of a module, and mix them with a few neighbours after each step.

    Use it in place of DistributedDataParallel (docs/gossip.md). All ranks make the object together, and begin with the
    parameters and buffers of rank 0. Call `step` after each step of the optimiser, and `flush` at the end and after
    loading weights. Under `mixing=pairwise` the ranks may make unequally many steps.

    Args:
        module: The model, without DistributedDataParallel and FSDP2.
        optimizer: The module's optimiser, or a list of its optimisers.
        config: Settings as text. Unset keys get the defaults of gossip (docs/configuration.md#defaults).
        group: How the ranks find each other, as for `gossamer.Comm`. A process without a launcher is a single rank.
        local: The names of parameters, buffers and layers that stay local to each rank. The names in the module's
            `_ddp_params_and_buffers_to_ignore` count, too.
        keep: Further objects that a flush synchronises, such as a moving average of the weights. Each needs
            `state_dict()` and `load_state_dict()`.

    Attributes:
        comm: The `gossamer.Comm` that carries the exchanges. It may carry other calls, too.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        optimizer: OneOrSeveral,
        config: str = "",
        group: Any = None,
        *,
        local: Sequence[str] = (),
        keep: Sequence[Any] = (),
    ) -> None:
        if Island(module, local).is_parallel:
            Rule.GOSSIP_ON_ISLANDS.refuse()
        for key, value in _WITHOUT_ROUNDS.items() if given(config, "mixing") == "pairwise" else ():
            if given(config, key) not in (None, value):
                Rule.PAIRWISE_WITH_ROUNDS.refuse(key=key)
        config = with_defaults(config, purpose="gossip")
        self._shows_mean = False  # within mean_model()
        super().__init__(module, config, group, optimizer=optimizer, local=local, keep=keep)

    def state_dict(self) -> dict[str, Any]:
        """As `Outer.state_dict`. Under `mixing=pairwise` it first adds the exchanges that have ended to the module, so
        call it before you write the module's state."""
        if isinstance(self._steps, PairwiseSteps) and not self._shows_mean:
            with self._masters.writing() as masters, self._weights.beside(masters):
                self._steps.add_ended_exchanges()
        return super().state_dict()

    def consensus_distance(self) -> float:
        """Returns how far the ranks' trained parameters are from their mean: the root of the mean squared distance. All
        ranks call it in the same step. Training is unaffected, except for trailing steps under `mixing=pairwise`."""
        squares = torch.zeros(1, dtype=torch.float64, device="cpu")
        for _, own, mean in self._means():
            squares += torch.linalg.vector_norm(own.sub_(mean), dtype=torch.float64).square()
        return math.sqrt(cast(Survivors, self._weights.survivors).mean_of(squares))

    @contextlib.contextmanager
    def mean_model(self) -> Iterator[None]:
        """Within this context the module has the mean of the ranks' parameters, with buffers as after a flush, to be
        evaluated or saved. Afterwards training continues from this rank's own values. All ranks enter the context in
        the same step, or under `mixing=pairwise` equally often."""
        buffers = self._weights.buffers()
        with contextlib.ExitStack() as own_values:
            for buffer in map(real, buffers.values()):
                own_values.callback(buffer.copy_, buffer.clone())
            for vector, own, mean in self._means():
                own_values.callback(vector.write_from, own)
                vector.write_from(mean)
            own_values.callback(setattr, self, "_shows_mean", self._shows_mean)
            self._shows_mean = True
            try:
                self._weights.refresh_batch_norms(self.comm)
                share_tensors(self.comm, buffers, 0)
            except Error as error:
                if not is_survived(error, self.comm):
                    raise
                self._weights.average_among_survivors(buffers)
            yield

    def _owes_flush(self) -> bool:
        """Under pairwise some ranks may have made no step. While they wait here, they take part in no exchange."""
        owes = super()._owes_flush()
        return self._steps.share_of_ranks(owes) > 0 if isinstance(self._steps, PairwiseSteps) else owes

    def _local_steps(self) -> LocalSteps:
        is_pairwise = self.comm.config_value("mixing") == "pairwise"
        return PairwiseSteps(self.comm, self._weights) if is_pairwise else super()._local_steps()

    def _means(self) -> Iterator[tuple[Vector, torch.Tensor, torch.Tensor]]:
        """Each vector, with this rank's present values and the mean of all ranks' values."""
        if self._weights.have_changed():
            refuse("layers were frozen, unfrozen, replaced or cast: call step() or flush() before you ask for the mean")
        for vector in cast("Sequence[Vector]", cast(LocalSteps, self._steps).vectors):
            own = vector.present_values()
            yield vector, own, vector.tensor.mix_mean(own, out=torch.empty_like(own))
