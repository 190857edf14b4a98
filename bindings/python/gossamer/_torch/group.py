"""A training of PyTorch whose ranks die, return and join."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Optional

import torch
from torch.nn.parallel import DistributedDataParallel

from .._checks.replicas import is_sharded
from .._core.closing import Stateful
from .._core.communicator import Stats, Step, as_weight
from .._core.config import says, with_defaults
from .._core.errors import refuse
from .._core.report import Report
from .._core.states import StateDict
from .._training.rules import Rule, expect_keys_of_gradients
from .._training.watches import SolitudeWatch
from .gradient_member import GradientMember
from .islands import unwrapped
from .layers import Layers
from .master_weights import MasterWeights
from .member import Member
from .module_weights import ModuleWeights
from .optimisers import OneOrSeveral, Optimisers
from .outer_member import OuterMember
from .placement import comm_for, device_of
from .selection import expect_known


class Group(Stateful):
    """Fault-tolerant, elastic training: ranks may die, and new ranks may join.

    Use it in place of DistributedDataParallel (docs/fault_tolerance.md): loop over `steps`, and call `average` between
    the backward pass and the optimiser's step. The founders begin with the parameters, buffers, optimiser and kept
    objects of rank 0. A newcomer gets those of the members.

    Args:
        module: The model, without DistributedDataParallel around it.
        optimizer: The module's optimiser, or a list of its optimisers.
        config: Settings as text (docs/configuration.md). With `every=` the members take outer steps, as under `Outer`,
            instead of averaging their gradients.
        group: How the founders find each other, as for `gossamer.Comm`. A process that has neither a launcher nor a
            meeting place is a single founder.
        keep: Further objects that are identical on all members, such as a learning rate scheduler. Each needs
            `state_dict()` and `load_state_dict()`.
        weighted: Whether the members give `average` a weight in each step. All members must pass the same value.
        local: The names of parameters, buffers and layers that stay local to each rank. The names in the module's
            `_ddp_params_and_buffers_to_ignore` count, too.

    Attributes:
        comm: The `gossamer.Comm` of the group.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        optimizer: OneOrSeveral,
        config: str = "",
        group: Any = None,
        *,
        keep: Sequence[Any] = (),
        weighted: bool = False,
        local: Sequence[str] = (),
    ) -> None:
        optimisers = Optimisers(optimizer)
        is_outer = says(config, "every")
        if is_outer and weighted:
            Rule.WEIGHTED_OUTER_STEPS.refuse()
        if not is_outer:
            expect_keys_of_gradients(config, survives=True)
        self._is_weighted = weighted
        module = unwrapped(module)
        if isinstance(module, DistributedDataParallel):
            Rule.GROUP_IN_DDP.refuse()
        if any(map(is_sharded, module.parameters())):
            Rule.GROUP_IN_FSDP.refuse()
        expect_known(module, local)
        weights = ModuleWeights(Layers(module), optimisers, local, is_fixed=True)
        masters = MasterWeights(weights.layers, weights.optimisers)
        if masters.foreign_parameters():
            refuse("the optimiser trains parameters that the module has not, and that ranks would not average")
        config = with_defaults(config, purpose="outer") if is_outer else with_defaults(config, nonfinite="spread")
        device, config = device_of(module.parameters()), with_defaults(config, on_failure="shrink")
        self._solitude = SolitudeWatch(group, config, may_join=True)
        self.comm = comm_for(device, config, self._solitude.group)
        self._member: Member = (
            OuterMember(self.comm, weights, masters, keep)
            if is_outer
            else GradientMember(self.comm, weights, masters, keep, weighted)
        )

    @property
    def rank(self) -> int:
        """This process's rank, which changes with the members. It is -1 while the process is no member."""
        return self.comm.rank

    def steps(self, stop: int, start: Optional[int] = None) -> Iterator[Step]:
        """Yields all steps of the training. After the last step all members have the same parameters and buffers.
        Under `period=` a slow member skips the last steps before each exchange.

        Args:
            stop: The number of steps in the whole training. A newcomer begins where the members are.
            start: The number of the first step. The default is 0, or after `load_state_dict` the step that follows the
                checkpoint.
        """
        self._solitude.check()
        return self._member.steps(stop, start)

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
        return self._member.average(None if weight is None else as_weight(weight))

    def flush(self) -> None:
        """Gives all members the same parameters and buffers, as `Outer.flush` does. All members call it in the same
        step, after the optimiser's step, or after they have left the loop by `break`."""
        self._member.flush()

    def reset(self) -> None:
        """Declares that the program has overwritten the parameters, as `Outer.reset` does."""
        self._member.reset()

    def state_dict(self) -> dict[str, Any]:
        """Returns the numbers of the next step and batch, the codec state, and under `every=` the common model
        with its momentum. Call it after the optimiser's step, and save the result with the module and the optimiser.
        One member's checkpoint is enough."""
        return self._member.state_dict()

    def load_state_dict(self, state: StateDict) -> None:
        """Restores what `state_dict` has returned, before `steps`. Any number of processes may load the same
        checkpoint; only the rank that has saved it takes its residuals. Founders that have loaded an older checkpoint,
        or none, get the newest checkpoint, with its module and optimiser."""
        self._member.load_state_dict(state)

    def stats(self) -> Stats:
        """Returns this rank's `Stats` so far."""
        return self.comm.stats()

    def report(self) -> Report:
        """Returns the `Report` of the job so far. All ranks call this together."""
        return self.comm.report()

    def close(self) -> None:
        """Leaves the group. If the program has left its loop by `break` in a step after which an outer step is due,
        that exchange is made first. Does not flush."""
        self._member.close()
