"""Small tensors of one shape as the rows of a matrix. An operator costs microseconds however small its tensor is, and
each result that the host reads makes it wait for the device."""

from __future__ import annotations

import collections
from collections.abc import Iterator, Mapping
from typing import Any

import torch

from .._checks.replicas import is_finite, reals

_MAX_ELEMENTS = 1 << 18  # of a matrix with several rows


@torch.no_grad()
def stacks(tensors: Mapping[str, torch.Tensor]) -> Iterator[tuple[list[str], torch.Tensor]]:
    """Yields matrices with the names of their rows. A large tensor is a single row, which is no copy."""
    alike: dict[tuple[Any, ...], dict[str, torch.Tensor]] = collections.defaultdict(dict)
    for name, values in zip(tensors, reals(tensors.values())):
        alike[values.shape, values.dtype, values.device][name] = values
    for (shape, *_), named in alike.items():
        count, names = max(_MAX_ELEMENTS // max(shape.numel(), 1), 1), list(named)
        for start in range(0, len(names), count):
            rows = [named[name] for name in names[start : start + count]]
            matrix = torch.stack(rows) if len(rows) > 1 else rows[0].detach()
            yield names[start : start + count], matrix.reshape(len(rows), shape.numel())


def are_finite(tensors: Mapping[str, torch.Tensor]) -> bool:
    return all(is_finite(matrix) for _, matrix in stacks(tensors))
