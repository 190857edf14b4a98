"""Whether ranks begin with the same model. Averaged gradients never bring different ones together."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Any

from ._communicator import Comm


def ranks_that_differ(comm: Comm, buffers: Iterable[Any]) -> list[int]:
    """Collective. The ranks whose buffers have other bytes than those of rank 0."""
    digest = hashlib.sha256()
    for buffer in buffers:
        digest.update(buffer)
    digests = comm.allgather(digest.digest())
    return [rank for rank, each in enumerate(digests) if each != digests[0]]


def bytes_of(tensor: Any) -> bytearray:
    """Of a tensor of PyTorch's, of any type and on any device."""
    import torch

    values = tensor.detach().reshape(-1).cpu().contiguous()
    copy = bytearray(values.numel() * values.element_size())
    if copy:
        torch.frombuffer(copy, dtype=values.dtype).copy_(values)
    return copy
