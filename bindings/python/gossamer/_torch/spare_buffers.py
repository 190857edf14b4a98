"""Earlier values of a module's buffers."""

from __future__ import annotations

import torch

from .._checks.replicas import has_values, is_finite, real
from .layers import Layers

_EXCHANGES_BETWEEN_COPIES = 16


class SpareBuffers:
    """A batch with NaN spoils the statistics of a batch norm for good. Under gossip no healthy rank can hand its
    buffers round before the next flush, so a rank returns to a copy of its own."""

    def __init__(self, layers: Layers) -> None:
        self._layers = layers
        self._copies: dict[str, torch.Tensor] = {}  # in host memory
        self._exchanges = 0

    def keep(self) -> None:
        """Before each exchange."""
        if self._exchanges % _EXCHANGES_BETWEEN_COPIES == 0:
            finite = {name: each for name, each in self._floats().items() if is_finite(each)}
            self._copies.update((name, each.to("cpu", copy=True)) for name, each in finite.items())
        self._exchanges += 1

    def restore(self) -> None:
        for name, buffer in self._floats().items():
            copy = self._copies.get(name)
            if copy is not None and copy.shape == buffer.shape and not is_finite(buffer):
                with torch.inference_mode(buffer.is_inference()):
                    buffer.copy_(copy)

    def _floats(self) -> dict[str, torch.Tensor]:
        reals = ((name, real(each)) for name, each in self._layers.buffers().items() if has_values(each))
        return {name: each for name, each in reals if each.is_floating_point() and each.element_size() > 1}
