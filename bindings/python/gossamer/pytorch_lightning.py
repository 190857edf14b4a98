"""Outer steps for programs that import Lightning under its other name:

trainer = pytorch_lightning.Trainer(strategy=gossamer.pytorch_lightning.Outer("every=30 codec=int4"))
"""

from __future__ import annotations

import pytorch_lightning
from pytorch_lightning.strategies import DDPStrategy

from ._trainers import strategy

__all__ = ["Outer"]


class Outer(strategy.Outer, DDPStrategy):
    """The same strategy as `gossamer.lightning.Outer`, for a `pytorch_lightning.Trainer`.

    Args:
        config: Settings as text, as for `gossamer.torch.Outer`.
        local: The names of parameters, buffers and layers that stay each rank's own.
        keep: Further objects that a flush makes alike, as for `gossamer.torch.Outer`.
        options: Further arguments of Lightning's `DDPStrategy`, such as `timeout`.

    Attributes:
        outer: The `gossamer.torch.Outer` while `fit` runs, and otherwise None.
        stats: The `gossamer.Stats` of the last `fit` that has ended.
    """

    _package = pytorch_lightning
