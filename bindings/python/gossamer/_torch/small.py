"""Small gradients of PyTorch's, which travel together and uncompressed."""

from __future__ import annotations

from collections.abc import Sequence

import torch

from .._core.communicator import Comm


def reduce_together(comm: Comm, gradients: Sequence[torch.Tensor], op: str) -> None:
    """In place; one all-reduce for each type among them."""
    for dtype in sorted({gradient.dtype for gradient in gradients}, key=str):
        alike = [gradient for gradient in gradients if gradient.dtype == dtype]
        together = torch.cat([gradient.reshape(-1).to(alike[0].device) for gradient in alike])
        comm.allreduce(together, op, codec="identity")
        for gradient, value in zip(alike, together.split([gradient.numel() for gradient in alike])):
            gradient.copy_(value.view(gradient.shape))
