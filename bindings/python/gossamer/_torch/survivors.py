"""Means over the ranks that live."""

from __future__ import annotations

import torch

from .._core.communicator import Comm

_PIECE = 1 << 14  # elements


class Survivors:
    """Under on_failure=continue only a tensor from before the first death can carry a mean. The constructor is
    collective."""

    def __init__(self, comm: Comm) -> None:
        self._comm = comm
        self._piece = torch.zeros(_PIECE, dtype=torch.float64, device="cpu")
        survives = comm.config_value("on_failure") == "continue"
        self._tensor = comm.tensor("means of the survivors", self._piece, codec="identity") if survives else None

    def mean_of(self, values: torch.Tensor) -> torch.Tensor:
        """Collective. The result is in host memory, and has the type float64."""
        mean = values.to("cpu", torch.float64, copy=True).contiguous()
        if self._tensor is None:
            return self._comm.allreduce(mean, "mean", codec="identity")
        for part in mean.view(-1).split(_PIECE):
            self._piece.zero_()[: len(part)] = part
            part.copy_(self._tensor.mix_mean(self._piece)[: len(part)])
        return mean
