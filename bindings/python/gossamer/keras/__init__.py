"""Keras 3 on several ranks, under TensorFlow, JAX or PyTorch (docs/keras.md)."""

from ._callbacks import MeanMetrics, SameStart
from ._optimizer import State, average, state_of
from ._outer import Outer

__all__ = ["MeanMetrics", "Outer", "SameStart", "State", "average", "state_of"]
