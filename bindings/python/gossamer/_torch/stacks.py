"""Small tensors of one shape, stacked into one. An operator costs microseconds however small its tensor is, and each
result that the host reads makes it wait for the device."""

from __future__ import annotations

import collections
import operator
from collections.abc import Iterator, Mapping
from typing import Any

import torch

from .._checks.replicas import is_finite, reals

_MAX_ELEMENTS = 1 << 18  # of a stack of several tensors
_form_of = operator.attrgetter("shape", "dtype", "device")


@torch.no_grad()
def stacks(tensors: Mapping[str, torch.Tensor]) -> Iterator[tuple[list[str], torch.Tensor]]:
    """Yields stacks with the names along their first dimension. A tensor that is large, or slow to copy, is a stack by
    itself, which is no copy."""
    alike: dict[tuple[Any, ...], dict[str, torch.Tensor]] = collections.defaultdict(dict)
    every = reals(tensors.values())
    for name, values, kind in zip(tensors, every, zip(map(_form_of, every), map(torch.Tensor.is_contiguous, every))):
        alike[kind][name] = values
    for ((shape, *_), is_contiguous), named in alike.items():
        count = max(_MAX_ELEMENTS // max(shape.numel(), 1), 1) if is_contiguous else 1
        names, rows = list(named), list(named.values())
        for start in range(0, len(names), count):
            part = rows[start : start + count]
            yield names[start : start + count], torch.stack(part) if len(part) > 1 else part[0].detach().unsqueeze(0)


def are_finite(tensors: Mapping[str, torch.Tensor]) -> bool:
    return all(is_finite(stack) for _, stack in stacks(tensors))
