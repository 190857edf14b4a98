"""Outer steps for a module of PyTorch."""

from __future__ import annotations

import warnings
from collections.abc import Mapping
from typing import Any, NoReturn, Optional

import torch

from .._core.closing import Closing
from .._core.communicator import Comm, Stats
from .._core.config import with_outer_defaults
from .._core.errors import refuse
from .._training.outer_steps import OuterSteps
from .module_weights import ModuleWeights


class Outer(Closing):
    """Ranks train their own copies of a module, and exchange now and then how far the copies have moved.

    Use it in place of DistributedDataParallel where the network is slow (docs/outer.md)::

        outer = gossamer.torch.Outer(model, "every=30 codec=int4", optimizer=optimizer)
        for batch in batches:
            ...
            optimizer.step()
            outer.step()
        outer.flush()

    All ranks make the object together, and begin with the parameters and buffers of rank 0. The program may load
    weights, and freeze, unfreeze, replace or cast layers, at any time: the next exchange then begins anew.

    Args:
        module: The model, without DistributedDataParallel around it.
        config: Settings as text (docs/configuration.md). Unless the text names these keys, it gets
            `mixing=mean outer=adaptive`. Under another `mixing=` it gets `outer=nesterov:rate=1,momentum=0.75`.
        group: How the ranks find each other, as for `gossamer.Comm`.
        optimizer: The module's optimiser. It is needed only to heal a rank whose moments have become NaN.

    Attributes:
        comm: The `gossamer.Comm` that carries the exchanges. It may carry other calls, too.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        config: str = "every=30 codec=int4",
        group: Any = None,
        *,
        optimizer: Optional[torch.optim.Optimizer] = None,
    ) -> None:
        self._weights = ModuleWeights(module, optimizer, "Outer")
        known = set(map(id, module.parameters()))
        groups = optimizer.param_groups if optimizer else []
        if any(each.requires_grad and id(each) not in known for group in groups for each in group["params"]):
            warnings.warn(
                "gossamer: the optimiser trains parameters that the module has not, so each rank trains them alone. If "
                "all ranks are to share these parameters, make them parameters of the module",
                RuntimeWarning,
                stacklevel=2,
            )
        self.comm = Comm(with_outer_defaults(config), group)
        self._steps = OuterSteps(self.comm, self._weights)
        self._steps.start()

    def step(self) -> None:
        """Counts a step of the optimiser, and makes an exchange if one is due. All ranks call it equally often.

        A rank whose weights have NaN or Inf warns, drops its steps since the last exchange, and gets the common model.
        If that happens in ten exchanges in a row, the rank raises an `Error` with the status NUMERIC.
        """
        self._steps.step()

    def flush(self) -> None:
        """Gives all ranks the same model: the mean of their parameters, as far as the codec carries it, and the buffers
        of rank 0. All ranks call it in the same step, before the model is evaluated and after the last step."""
        self._steps.flush()

    def reset(self) -> None:
        """Says that the program has overwritten the parameters, so that the next exchange begins anew from them,
        without momentum. `load_state_dict` of the module needs no such call. If only some ranks call it, all ranks get
        the parameters of the first of those."""
        self._steps.reset()

    def state_dict(self) -> dict[str, bytes]:
        """The common model, its momentum and this rank's residuals. Each rank saves its own, with its own module."""
        return self._steps.state_dict()

    def load_state_dict(self, state: Mapping[str, bytes]) -> None:
        """Restores what `state_dict` has returned. Load the module after this object is made, too, in any order."""
        self._steps.load_state_dict(state)

    def stats(self) -> Stats:
        """Bytes and times so far, on this rank."""
        return self.comm.stats()

    def close(self) -> None:
        """Ends the connections, after the last step. Does not flush."""
        self._weights.close()
        self.comm.close()

    def __getstate__(self) -> NoReturn:
        refuse("an Outer has connections, which cannot be pickled: save its state_dict()")
