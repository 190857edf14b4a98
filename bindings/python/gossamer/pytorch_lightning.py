"""Outer steps for programs that import Lightning under its other name."""

from __future__ import annotations

import pytorch_lightning
from pytorch_lightning.strategies import DDPStrategy

from ._trainers import strategy

__all__ = ["Outer"]


class Outer(strategy.Outer, DDPStrategy):
    """`gossamer.lightning.Outer`, with the same arguments and attributes, for a `pytorch_lightning.Trainer`."""

    _package = pytorch_lightning
