"""Outer steps for `fit`."""

from __future__ import annotations

import math
from typing import Any, Optional

import keras
import numpy

from .._arrays import View
from .._communicator import Comm, Tensor
from .._errors import refuse
from .._groups import OUTER_DEFAULTS, Group, with_defaults
from .._tensors import Tensors
from ._callbacks import broadcast_variables, expect_same_steps
from ._optimizer import DEFAULTS, expect_no_ddp, is_averaged


class Outer(keras.callbacks.Callback):
    """Ranks train their own copies of the model, with a plain optimiser, and exchange now and then how far they have
    moved (docs/outer.md). They begin with the weights of rank 0, and `fit` ends with the same trainable weights on all.

    config, group: as for `gossamer.torch.Outer`. `state` has comm, state_dict(), stats() and close().
    """

    def __init__(self, config: str = "every=30 codec=int4", group: Group = None) -> None:
        super().__init__()
        self.state = Tensors(Comm(with_defaults(config, timeout=DEFAULTS["timeout"], **OUTER_DEFAULTS), group))
        self._tensor: Optional[Tensor] = None

    def on_train_begin(self, logs: Any = None) -> None:
        if is_averaged(self.model.optimizer):
            refuse("the optimiser averages the gradients in every step: give a model with outer steps a plain one")
        expect_no_ddp(self.model)
        expect_same_steps(self.state.comm, self.params)
        if self._tensor is None and self.model.built:
            self._begin()

    def on_train_batch_end(self, batch: int, logs: Any = None) -> None:
        if self._tensor is None:  # under TensorFlow the first batch builds a model that has no Input
            self._begin()
            return
        for _ in range(self._model.steps_per_execution):
            self._mix(self._tensor)

    def on_train_end(self, logs: Any = None) -> None:
        self.flush()

    def flush(self) -> None:
        """Gives all ranks the same trainable weights: their mean, as far as the codec carries it."""
        if self._tensor is not None:
            self._tensor.flush_next_mix()
            self._mix(self._tensor)

    def _begin(self) -> None:
        weights = self.model.trainable_weights
        resumes = bool(self.state._loaded)  # then each rank has loaded its own weights, too
        dtype = "float64" if any(weight.dtype == "float64" for weight in weights) else "float32"
        self._values = numpy.zeros(sum(math.prod(weight.shape) for weight in weights), dtype)
        (self._tensor,) = self.state._tensors_for({"weights": (View(0, dtype, self._values.shape), None)})
        self.state._expect_all_loaded()
        if not resumes:
            broadcast_variables(self.state.comm, self.model.weights, 0)
            self.flush()

    def _mix(self, tensor: Tensor) -> None:
        if not tensor.mix_is_due():
            tensor.mix(self._values)
            return
        weights = self.model.trainable_weights  # under JAX this fetches them from the training loop
        sizes = [math.prod(weight.shape) for weight in weights]
        if sum(sizes) != self._values.size:
            refuse(f"the model has {sum(sizes)} trainable weights, and had {self._values.size}: make a new Outer")
        parts = numpy.split(self._values, numpy.cumsum(sizes)[:-1])
        for weight, part in zip(weights, parts):
            part[:] = numpy.ravel(keras.ops.convert_to_numpy(weight))
        tensor.mix(self._values)
        for weight, part in zip(weights, parts):
            weight.assign(part.reshape(weight.shape).copy())
