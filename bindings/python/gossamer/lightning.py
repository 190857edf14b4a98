"""Outer steps for Lightning:

trainer = lightning.Trainer(strategy=gossamer.lightning.Outer("every=30 codec=int4"))
"""

from __future__ import annotations

import lightning.pytorch
from lightning.pytorch.strategies import DDPStrategy

from ._trainers import strategy

__all__ = ["Outer"]


class Outer(strategy.Outer, DDPStrategy):
    """A strategy by which the ranks take outer steps, instead of averaging their gradients in every step.

    A batch counts as one step if any optimiser has made a step in it. If the module moves its weights without
    Lightning's optimisers, each batch counts. See docs/outer_steps.md#hugging-face-and-lightning.

    Args:
        config: Settings as text, as for `gossamer.torch.Outer`.
        local: The names of parameters, buffers and layers that stay local to each rank. The names in the module's
            `_ddp_params_and_buffers_to_ignore` count, too.
        keep: Further objects that a flush synchronises, such as a moving average of the weights. Each needs
            `state_dict()` and `load_state_dict()`.
        options: Further arguments of Lightning's `DDPStrategy`, such as `timeout`.

    Attributes:
        outer: The `gossamer.torch.Outer` while a training runs, and otherwise None.
        stats: The `gossamer.Stats` of the last training that has ended.
    """

    _package = lightning.pytorch
