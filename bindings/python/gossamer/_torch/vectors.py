"""Many parameters of a module as one tensor."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Optional

import torch

from .._checks.replicas import is_finite, local, piece_length, real
from .._core.communicator import Comm, Tensor
from .._core.devices import await_device, host_memory
from .buckets import real_form
from .large_states import room_for_state
from .placement import device_of

_LEAST_SIDE_IN_STACK = 32  # The kernels of one-dimensional convolutions are shorter.
_LEAST_SIDE_OF_MATRIX = 8  # as in lib/state/matrices.hpp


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

    def __init__(self, tensor: Tensor, parameters: Sequence[torch.Tensor], dtype: str) -> None:
        self.tensor = tensor
        self.parameters = parameters
        count = sum(real(each).numel() for each in parameters)
        self.values = host_memory([count], getattr(torch, dtype), device_of(parameters)).zero_()
        self._all = self._written = range(count)
        self._corrected = range(0)  # The mix under way adds a late result to these elements.
        self._is_added_on_device = False  # Then `values` has zeros there, and the next field has the former values.
        self._uncorrected = torch.empty(0, device="cpu")

    def read(self, tensors: Optional[Sequence[torch.Tensor]] = None) -> None:
        """From the parameters, or from tensors like them."""
        self._written, self._corrected = self._all, range(0)
        self._copy_to_host(tensors or self.parameters, self._all)

    def write(self, tensors: Optional[Sequence[torch.Tensor]] = None) -> None:
        self._settle()
        self._copy_from_host(tensors or self.parameters, self._all)

    def read_due(self) -> None:
        """Reads what the next mix needs. An accelerator adds a late result by itself, and so need not send weights."""
        self._settle()
        read, self._written, corrected = self.tensor._mix_ranges()
        self._copy_to_host(self.parameters, read)
        self._corrected, self._is_added_on_device = corrected, device_of(self.parameters).type != "cpu"
        if self._is_added_on_device:
            self._uncorrected = self._part(corrected).clone()
            self._part(corrected).zero_()
        else:
            self._copy_to_host(self.parameters, corrected)

    def write_due(self) -> None:
        """Writes what the mix has changed since `read_due` or `read`."""
        self._copy_from_host(self.parameters, self._written)
        self._copy_from_host(self.parameters, self._corrected, adds=self._is_added_on_device)
        self._settle()

    def present_values(self) -> torch.Tensor:
        """The parameters as a new vector in host memory. `values` stays as it is."""
        return torch.cat([real(each).reshape(-1).cpu() for each in self.parameters]).to(self.values.dtype)

    def write_from(self, values: torch.Tensor) -> None:
        """Gives the parameters the values of such a vector."""
        reals = [real(each) for each in self.parameters]
        for tensor, part in zip(reals, values.split([each.numel() for each in reals])):
            tensor.copy_(part.view(tensor.shape))

    def is_finite(self) -> bool:
        return is_finite(self.values)

    def save(self) -> bytes:
        return self.tensor._save(room_for_state)

    def parts(self) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
        """Each parameter with its part of `values`, which has the parameter's real shape."""
        return zip(self.parameters, (copy for _, copy in self._pairs(self.parameters)))

    def _pairs(self, tensors: Sequence[torch.Tensor]) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
        reals = [real(each) for each in tensors]
        for tensor, copy in zip(reals, self.values.split([each.numel() for each in reals])):
            yield tensor, copy.view(tensor.shape)

    def _part(self, elements: range) -> torch.Tensor:
        return self.values[elements.start : elements.stop]

    def _settle(self) -> None:
        """Makes `values` hold weights again."""
        if self._is_added_on_device and self._corrected:
            self._part(self._corrected).add_(self._uncorrected)
        self._corrected, self._uncorrected = range(0), torch.empty(0, device="cpu")

    def _overlaps(
        self, tensors: Sequence[torch.Tensor], elements: range
    ) -> Iterator[tuple[torch.Tensor, torch.Tensor, slice]]:
        """Each tensor that has some of the elements, with its part of `values`, and the elements' place in both. The
        iteration ends when the devices have ended all copies that were started meanwhile."""
        start, devices = 0, set()
        for tensor, copy in self._pairs(tensors) if elements else ():
            first, last = max(elements.start - start, 0), min(elements.stop - start, tensor.numel())
            start += tensor.numel()
            if first < last:
                devices.add(tensor.device)
                yield tensor, copy, slice(first, last)
        for device in devices:
            await_device(device)

    def _copy_to_host(self, tensors: Sequence[torch.Tensor], elements: range) -> None:
        for tensor, copy, place in self._overlaps(tensors, elements):
            if place.stop - place.start == tensor.numel():
                copy.copy_(tensor, non_blocking=True)
            else:
                copy.view(-1)[place].copy_(tensor.reshape(-1)[place], non_blocking=True)

    def _copy_from_host(self, tensors: Sequence[torch.Tensor], elements: range, adds: bool = False) -> None:
        length = 8 * piece_length(tensors) if adds else 0
        for tensor, copy, place in self._overlaps(tensors, elements):
            if place.stop - place.start == tensor.numel() and not adds:
                tensor.copy_(copy, non_blocking=True)
                continue
            dense = tensor.contiguous()
            target, source = dense.view(-1)[place], copy.view(-1)[place]
            if adds:
                for weights, result in zip(target.split(length), source.split(length)):
                    weights.add_(result.to(weights.device, non_blocking=True))
            else:
                target.copy_(source, non_blocking=True)
            if dense is not tensor:
                tensor.copy_(dense)


class WideVector(Vector):
    """Parameters of 16 bits in float32, with the precision of their master weights. A round that rounded to 16 bits
    would wipe out the small moves that masters exist for. masters: by the parameter's id, during an exchange."""

    def __init__(self, tensor: Tensor, parameters: Sequence[torch.Tensor], masters: Mapping[int, torch.Tensor]) -> None:
        super().__init__(tensor, parameters, "float32")
        self._masters = masters

    def read(self, tensors: Optional[Sequence[torch.Tensor]] = None) -> None:
        for parameter, copy in self.parts():
            narrow = real(parameter).cpu()
            if id(parameter) in self._masters:
                precise = real(self._masters[id(parameter)]).to(copy)
                is_current = precise.to(narrow.dtype) == narrow  # The parameter may have been overwritten.
                copy.copy_(torch.where(is_current, precise, narrow.to(copy)))
            else:  # The vector keeps what the last write has rounded away.
                copy.sub_(copy.to(narrow.dtype)).nan_to_num_(0, 0, 0).add_(narrow)

    def write(self, tensors: Optional[Sequence[torch.Tensor]] = None) -> None:
        super().write()
        for parameter, copy in self.parts():
            if id(parameter) in self._masters:
                real(self._masters[id(parameter)]).copy_(copy)

    def read_due(self) -> None:
        self.read()

    def write_due(self) -> None:
        self.write()


def _by_type(parameters: Sequence[torch.Tensor]) -> list[tuple[str, list[torch.Tensor]]]:
    by_type: dict[str, list[torch.Tensor]] = {}
    for parameter in parameters:
        by_type.setdefault(real_form(parameter)[0], []).append(parameter)
    return [(dtype, by_type[dtype]) for dtype in sorted(by_type)]


def vectors_of(
    comm: Comm, name: str, parameters: Sequence[torch.Tensor], codec: Optional[str] = None, splits_stacks: bool = False
) -> list[Vector]:
    """One for each type among the parameters."""
    vectors = []
    for dtype, alike in _by_type(parameters):
        sides = [pair for each in alike for pair in sides_of(each, splits_stacks)]
        vectors.append(Vector(comm._packed_tensor(f"{name} of {dtype}", sides, dtype, codec), alike, dtype))
    return vectors


def vectors_for_gossip(
    comm: Comm,
    name: str,
    parameters: Sequence[torch.Tensor],
    masters: Optional[Mapping[int, torch.Tensor]],
    has_single_matrices: bool,
) -> list[Vector]:
    """Like `vectors_of`. With `masters`, parameters of 16 bits get a WideVector. With `has_single_matrices`, each
    matrix is a tensor of its own, as mixing=powergossip needs it."""

    def vector_of(title: str, dtype: str, alike: list[torch.Tensor], is_matrix: bool) -> Vector:
        is_wide = masters is not None and dtype in ("float16", "bfloat16")
        title, held = (f"{title} of {dtype} in float32", "float32") if is_wide else (f"{title} of {dtype}", dtype)
        sides = [pair for each in alike for pair in sides_of(each, splits_stacks=False)]
        if is_matrix:
            tensor = comm.tensor(title, shape=sides[0], dtype=held)
        else:
            tensor = comm._packed_tensor(title, sides, held, None)
        return WideVector(tensor, alike, masters) if masters is not None and is_wide else Vector(tensor, alike, dtype)

    vectors: list[Vector] = []
    packed = []
    for number, each in enumerate(parameters):
        if has_single_matrices and min(sides_of(each, splits_stacks=False)[0]) >= _LEAST_SIDE_OF_MATRIX:
            vectors.append(vector_of(f"{name} {number}", real_form(each)[0], [each], is_matrix=True))
        else:
            packed.append(each)
    return vectors + [vector_of(name, dtype, alike, is_matrix=False) for dtype, alike in _by_type(packed)]
