"""Many parameters of a module as one tensor."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Optional

import torch

from .._checks.replicas import local, real
from .._core.communicator import Comm
from .buckets import real_form

_LEAST_SIDE_IN_STACK = 32  # The kernels of one-dimensional convolutions are shorter.


def is_stack(parameter: torch.Tensor) -> bool:
    """Whether the parameter has a matrix for each of several experts."""
    return parameter.dim() == 3 and min(parameter.shape[1:]) >= _LEAST_SIDE_IN_STACK


def sides_of(parameter: torch.Tensor, splits_stacks: bool = True) -> list[tuple[int, int]]:
    """The parameter as matrices. Unless a stack is split, a parameter is one matrix: its first dimension that is longer
    than 1, by all later dimensions."""
    shape, count = local(parameter).shape, real(parameter).numel()
    if splits_stacks and count and is_stack(parameter):
        return [(shape[1], count // shape[0] // shape[1])] * shape[0]
    rows = next((side for side in shape if side > 1), 1)
    return [(rows, count // rows)]


class Vector:
    """A copy of parameters of one type, or of their gradients, in host memory."""

    def __init__(
        self, comm: Comm, name: str, parameters: Sequence[torch.Tensor], codec: Optional[str], splits_stacks: bool
    ) -> None:
        self.parameters = parameters
        dtype = real_form(parameters[0])[0]
        count = sum(real(each).numel() for each in parameters)
        self.values = torch.zeros(count, dtype=getattr(torch, dtype), device="cpu")
        sides = [pair for each in parameters for pair in sides_of(each, splits_stacks)]
        self.tensor = comm._packed_tensor(f"{name} of {dtype}", sides, dtype, codec)

    def read(self, tensors: Optional[Sequence[torch.Tensor]] = None) -> None:
        """From the parameters, or from tensors like them."""
        for tensor, copy in self._pairs(tensors or self.parameters):
            copy.copy_(tensor)

    def write(self, tensors: Optional[Sequence[torch.Tensor]] = None) -> None:
        for tensor, copy in self._pairs(tensors or self.parameters):
            tensor.copy_(copy)

    def is_finite(self) -> bool:
        return bool(self.values.isfinite().all())

    def parts(self) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
        """Each parameter with its part of `values`, which has the parameter's real shape."""
        return zip(self.parameters, (copy for _, copy in self._pairs(self.parameters)))

    def _pairs(self, tensors: Sequence[torch.Tensor]) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
        reals = [real(each) for each in tensors]
        for tensor, copy in zip(reals, self.values.split([each.numel() for each in reals])):
            yield tensor, copy.view(tensor.shape)


def vectors_of(
    comm: Comm, name: str, parameters: Sequence[torch.Tensor], codec: Optional[str] = None, splits_stacks: bool = False
) -> list[Vector]:
    """One for each type among the parameters."""
    by_type: dict[str, list[torch.Tensor]] = {}
    for parameter in parameters:
        by_type.setdefault(real_form(parameter)[0], []).append(parameter)
    return [Vector(comm, name, by_type[dtype], codec, splits_stacks) for dtype in sorted(by_type)]
