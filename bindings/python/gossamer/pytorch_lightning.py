"""Outer steps for programs that import Lightning under its other name:

trainer = pytorch_lightning.Trainer(strategy=gossamer.pytorch_lightning.Outer("every=30 codec=int4"))
"""

from __future__ import annotations

import pytorch_lightning
from pytorch_lightning.strategies import DDPStrategy

from ._trainers import strategy

__all__ = ["Outer"]


class Outer(strategy.Outer, DDPStrategy):
    """`gossamer.lightning.Outer`, with the same arguments and attributes, for a `pytorch_lightning.Trainer`."""

    _package = pytorch_lightning
