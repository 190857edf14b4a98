"""Many parameters of a module as one tensor."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Optional

import torch

from .._checks.replicas import real
from .._core.communicator import Comm
from .._core.errors import refuse
from .buckets import real_form


def trained_parameters(module: torch.nn.Module, taker: str) -> dict[str, torch.Tensor]:
    """Those that require gradients, by name. taker: the class that wants them, for errors."""
    if isinstance(module, torch.nn.parallel.DistributedDataParallel):
        refuse(f"DistributedDataParallel exchanges gradients in every step: give {taker} the module without it")
    parameters: dict[str, torch.Tensor] = {name: each for name, each in module.named_parameters() if each.requires_grad}
    if not parameters:
        refuse("the module has no parameters that require gradients")
    return parameters


def _sides(parameter: torch.Tensor) -> tuple[int, int]:
    """The parameter as a matrix: its first dimension that is longer than 1, by all later dimensions."""
    rows = next((side for side in parameter.shape if side > 1), 1)
    return rows, real(parameter).numel() // rows


class Vector:
    """A copy of parameters of one type, or of their gradients, in host memory."""

    def __init__(self, comm: Comm, name: str, parameters: Sequence[torch.Tensor], codec: Optional[str]) -> None:
        self.parameters = parameters
        dtype = real_form(parameters[0])[0]
        count = sum(real(each).numel() for each in parameters)
        self.values = torch.zeros(count, dtype=getattr(torch, dtype), device="cpu")
        self.tensor = comm._packed_tensor(f"{name} of {dtype}", [_sides(each) for each in parameters], dtype, codec)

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
