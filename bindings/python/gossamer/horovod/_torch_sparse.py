"""Sums of sparse tensors. The ranks gather each other's entries, so that the result has no others."""

from __future__ import annotations

import torch

from .._checks.replicas import bytes_of, from_bytes
from .._core.communicator import Comm


def without_entries(like: torch.Tensor, sparse_dims: int) -> torch.Tensor:
    """Sparse zeros of the type and shape of `like`."""
    indices = like.new_empty((sparse_dims, 0), dtype=torch.int64)
    return _sparse(indices, like.new_empty((0, *like.shape[sparse_dims:])), like.shape)


def reduce_sparse(comm: Comm, tensor: torch.Tensor, op: str) -> torch.Tensor:
    """Collective. Returns the "sum" or "mean" over all ranks, uncompressed."""
    mine, dims = tensor.detach().coalesce(), tensor.sparse_dim()
    indices = from_bytes(b"".join(comm.allgather(bytes_of(mine.indices().t()))), torch.int64).view(-1, dims).t()
    values = from_bytes(b"".join(comm.allgather(bytes_of(mine.values()))), tensor.dtype)
    rows = values.view(indices.shape[1], *tensor.shape[dims:])
    # On the host, where the order of the additions is the same on all ranks.
    return _sparse(indices, rows / comm.size if op == "mean" else rows, tensor.shape).coalesce().to(tensor.device)


def _sparse(indices: torch.Tensor, values: torch.Tensor, shape: torch.Size) -> torch.Tensor:
    return torch.sparse_coo_tensor(indices, values, shape, device=values.device, check_invariants=True)
