"""The LossScaleOptimizer that `average` adds under mixed_float16.

`compile` would add one, but around the averaging, so that a rank with an overflow would skip it. A training loop of the
script's own does not expect the wrapper, and may never call scale_loss.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Optional

import keras


def scaled_on_demand(inner: Any) -> Any:
    """A LossScaleOptimizer that makes the plain steps of `inner` until its scale_loss is first called."""
    optimizer = keras.optimizers.LossScaleOptimizer(inner)
    is_scaled = False

    def apply(grads: Sequence[Any], trainable_variables: Optional[Sequence[Any]] = None) -> Any:
        if is_scaled:
            return scaled_apply(grads, trainable_variables)
        if not optimizer.built:
            optimizer.build(trainable_variables)
        return inner.apply(grads, trainable_variables)

    def stateless_apply(optimizer_variables: Sequence[Any], grads: Sequence[Any], trainable_variables: Any) -> Any:
        if is_scaled or not optimizer.built:  # then Keras refuses
            return scaled_stateless_apply(optimizer_variables, grads, trainable_variables)
        own = len(optimizer.variables) - len(inner.variables)
        weights, inner_variables = inner.stateless_apply(optimizer_variables[own:], grads, trainable_variables)
        return weights, [*optimizer_variables[:own], *inner_variables]

    def scale_loss(loss: Any) -> Any:
        nonlocal is_scaled
        is_scaled = True
        return scaled_loss(loss)

    scaled_apply, scaled_stateless_apply, scaled_loss = optimizer.apply, optimizer.stateless_apply, optimizer.scale_loss
    optimizer.apply, optimizer.stateless_apply, optimizer.scale_loss = apply, stateless_apply, scale_loss
    return optimizer
