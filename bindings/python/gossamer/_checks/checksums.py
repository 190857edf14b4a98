"""Checksums of weights that ranks must have alike. Averaged gradients never bring different weights together.

The checksums are floats, so that a compiled step can compute them. Ranks compare them with a tolerance, since
optimisers round differently on different kinds of processor.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Iterable, Sequence
from typing import Any, Callable, Optional

#: Where the checksums are no part of a compiled step, ranks compare them in every so-many-th step.
EVERY_STEPS = 100
#: By how much weights may differ, relative to their norm.
_TOLERANCE = 1e-3


def checksums_of(weights: Any, ops: Any, count: Callable[[int], Any]) -> list[Any]:
    """Two scalars: the projection of all elements on a pseudo-random direction, and their norm. The projections of two
    arrays differ by about as much as the arrays do. A plain sum would miss updates that cancel, as those of a softmax.

    weights: an array of float32 with at least one element. ops: its framework's module of functions like NumPy's.
    count(n): 0, 1, … n - 1 as float32.
    """

    def direction(length: int) -> Any:
        places = count(length) % 4093.0  # so that float32 holds the squares exactly
        return ops.cos(places * places % 4099.0)

    columns = weights.shape[-1] if len(weights.shape) else 1
    rows = ops.reshape(weights, (math.prod(weights.shape) // columns, columns))
    return [ops.sum(ops.sum(rows * direction(columns), 1) * direction(rows.shape[0])), ops.sqrt(ops.sum(rows * rows))]


def torch_checksums(tensors: Iterable[Any]) -> list[float]:
    """The two checksums of each of these tensors of PyTorch's, one after the other."""
    import torch

    found: list[float] = []
    for tensor in tensors:
        weights = (torch.view_as_real(tensor.detach()) if tensor.is_complex() else tensor.detach()).float()
        count = functools.partial(torch.arange, dtype=torch.float32, device=weights.device)
        found += map(float, checksums_of(weights, torch, count)) if weights.numel() else (0.0, 0.0)
    return found


def difference(names: Sequence[str], everybodys: Sequence[Sequence[float]], who: str = "rank") -> Optional[str]:
    """Says which ranks differ from rank 0, and where first. everybodys: by rank, two checksums for each name."""
    first = everybodys[0]
    # A single weight that passes through zero keeps the rounding errors of its larger past.
    least_norm = _TOLERANCE * max((norm for norm in first[1 : 2 * len(names) : 2] if math.isfinite(norm)), default=0)
    for i, name in enumerate(names):
        allowed = _TOLERANCE * max(least_norm, first[2 * i + 1])
        ranks = [
            rank
            for rank, theirs in enumerate(everybodys)
            if any(_differ(theirs[place], first[place], allowed) for place in (2 * i, 2 * i + 1))
        ]
        if ranks:
            return f"{who}s {ranks} have other weights than {who} 0, first in '{name}'"
    return None


def _differ(one: float, other: float, allowed: float) -> bool:
    return math.isfinite(one) != math.isfinite(other) or abs(one - other) > allowed
