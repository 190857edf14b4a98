"""Many parameters of a module as one tensor."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Optional

import torch

from .._checks.replicas import local, real
from .._core.communicator import Comm
from .._training.turns import Turns
from .buckets import real_form

_LEAST_SIDE_IN_STACK = 32  # The kernels of one-dimensional convolutions are shorter.


def sides_of(parameter: torch.Tensor, splits_stacks: bool = True) -> list[tuple[int, int]]:
    """The parameter as matrices. A stack of experts has a matrix for each expert. Any other parameter is one matrix:
    its first dimension that is longer than 1, by all later dimensions."""
    shape, count = local(parameter).shape, real(parameter).numel()
    if splits_stacks and count and len(shape) == 3 and min(shape[1:]) >= _LEAST_SIDE_IN_STACK:
        return [(shape[1], count // shape[0] // shape[1])] * shape[0]
    rows = next((side for side in shape if side > 1), 1)
    return [(rows, count // rows)]


def _splits_stacks(comm: Comm) -> bool:
    """outer=iso keeps its meaning. Saved states of fragments depend on the ends of the matrices."""
    return comm.config_value("outer").startswith("adaptive") and not Turns.of(comm).are_in_fragments


class Vector:
    """A copy of parameters of one type, or of their gradients, in host memory."""

    def __init__(self, comm: Comm, name: str, parameters: Sequence[torch.Tensor], codec: Optional[str]) -> None:
        self.parameters = parameters
        dtype = real_form(parameters[0])[0]
        count = sum(real(each).numel() for each in parameters)
        self.values = torch.zeros(count, dtype=getattr(torch, dtype), device="cpu")
        splits_stacks = _splits_stacks(comm)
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


def vectors_of(comm: Comm, name: str, parameters: Sequence[torch.Tensor], codec: Optional[str] = None) -> list[Vector]:
    """One for each type among the parameters."""
    by_type: dict[str, list[torch.Tensor]] = {}
    for parameter in parameters:
        by_type.setdefault(real_form(parameter)[0], []).append(parameter)
    return [Vector(comm, name, by_type[dtype], codec) for dtype in sorted(by_type)]
