"""Keras 3 on several ranks, under TensorFlow, JAX or PyTorch (docs/keras.md):

model.compile(gossamer.keras.average(keras.optimizers.Adam(), "codec=int8"), "mse")
model.fit(x, y, callbacks=[gossamer.keras.SameStart(), gossamer.keras.MeanMetrics()])
"""

from ._callbacks import MeanMetrics, SameStart
from ._optimizer import State, average, state_of
from ._outer import Outer

__all__ = ["MeanMetrics", "Outer", "SameStart", "State", "average", "state_of"]
