"""Many parameters of a module as one tensor."""

from __future__ import annotations

import itertools
import operator
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple, Optional

import torch

from .._checks.replicas import is_finite, local, piece_length, real, reals
from .._core.communicator import Comm, Tensor
from .._core.devices import await_device, host_memory
from .buckets import real_form
from .placement import device_of

_LEAST_SIDE_IN_STACK = 32  # The kernels of one-dimensional convolutions are shorter.
_LEAST_SIDE_OF_MATRIX = 8  # as in lib/state/matrices.hpp
_PIECE = 1 << 16  # elements; several passes over so many stay in the cache

#: Master weights by their parameter's id, during an exchange. Rounded, they have the parameter's values.
Masters = Mapping[int, torch.Tensor]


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


def _copy_each(targets: list[torch.Tensor], sources: list[torch.Tensor]) -> None:
    """Starts the copies. PyTorch has one call for that since version 2.1."""
    if hasattr(torch, "_foreach_copy_"):
        torch._foreach_copy_(targets, sources, non_blocking=True)
        return
    for target, source in zip(targets, sources):
        target.copy_(source, non_blocking=True)


def _await_devices_of(tensors: Iterable[torch.Tensor]) -> None:
    for device in set(map(operator.attrgetter("device"), tensors)):
        await_device(device)


class Vector:
    """A copy of parameters of one type, or of their gradients, in host memory."""

    def __init__(self, tensor: Tensor, parameters: Sequence[torch.Tensor], dtype: str) -> None:
        self.tensor = tensor
        self.parameters = parameters
        shapes = [real(each).shape for each in parameters]
        counts = [each.numel() for each in shapes]
        self.values = host_memory([sum(counts)], getattr(torch, dtype), device_of(parameters)).zero_()
        self._copies = [part.view(shape) for part, shape in zip(self.values.split(counts), shapes)]
        self._starts = list(itertools.accumulate(counts, initial=0))
        self._all = self._written = range(sum(counts))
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
        for tensor, part in zip(map(real, self.parameters), values.split([each.numel() for each in self._copies])):
            tensor.copy_(part.view(tensor.shape))

    def is_finite(self) -> bool:
        return is_finite(self.values)

    def parts(self) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
        """Each parameter with its part of `values`, which has the parameter's real shape."""
        return zip(self.parameters, self._copies)

    def _part(self, elements: range) -> torch.Tensor:
        return self.values[elements.start : elements.stop]

    def _settle(self) -> None:
        """Makes `values` hold weights again."""
        if self._is_added_on_device and self._corrected:
            self._part(self._corrected).add_(self._uncorrected)
        self._corrected, self._uncorrected = range(0), torch.empty(0, device="cpu")

    def _overlaps(
        self, tensors: Sequence[torch.Tensor], elements: range
    ) -> Iterator[tuple[torch.Tensor, torch.Tensor, Optional[slice]]]:
        """Each tensor that has some of the elements, with its part of `values`, and the elements' place in both, unless
        they fill it. The iteration ends when the devices have ended all copies that were started meanwhile."""
        first, last, touched = elements.start, elements.stop, []
        tensors = reals(tensors) if elements else ()
        for tensor, copy, start, end in zip(tensors, self._copies, self._starts, self._starts[1:]):
            if first < end and start < last:
                touched.append(tensor)
                is_whole = first <= start and end <= last
                yield tensor, copy, None if is_whole else slice(max(first - start, 0), last - start)
        _await_devices_of(touched)

    @torch.no_grad()
    def _copy_to_host(self, tensors: Sequence[torch.Tensor], elements: range) -> None:
        if elements and elements == self._all:
            sources = reals(tensors)
            _copy_each(self._copies, sources)
            _await_devices_of(sources)
            return
        for tensor, copy, place in self._overlaps(tensors, elements):
            if place is None:
                copy.copy_(tensor, non_blocking=True)
            else:
                copy.view(-1)[place].copy_(tensor.reshape(-1)[place], non_blocking=True)

    @torch.no_grad()
    def _copy_from_host(self, tensors: Sequence[torch.Tensor], elements: range, adds: bool = False) -> None:
        if elements and elements == self._all and not adds:
            targets = reals(tensors)
            _copy_each(targets, self._copies)
            _await_devices_of(targets)
            return
        length = 8 * piece_length(tensors) if adds else 0
        for tensor, copy, place in self._overlaps(tensors, elements):
            if place is None and not adds:
                tensor.copy_(copy, non_blocking=True)
                continue
            dense = tensor.contiguous()
            target, source = (each.view(-1)[place or slice(None)] for each in (dense, copy))
            if adds:
                for weights, result in zip(target.split(length), source.split(length)):
                    weights.add_(result.to(weights.device, non_blocking=True))
            else:
                target.copy_(source, non_blocking=True)
            if dense is not tensor:
                tensor.copy_(dense)


class WideVector(Vector):
    """Parameters of 16 bits in float32, with the precision of their master weights. A round that rounded to 16 bits
    would wipe out the small moves that masters exist for."""

    def __init__(self, tensor: Tensor, parameters: Sequence[torch.Tensor], masters: Masters) -> None:
        super().__init__(tensor, parameters, "float32")
        self._masters = masters

    def read(self, tensors: Optional[Sequence[torch.Tensor]] = None) -> None:
        for parameter, copy in self.parts():
            if id(parameter) in self._masters:
                copy.copy_(real(self._masters[id(parameter)]))
                continue
            for wide, narrow in zip(copy.view(-1).split(_PIECE), real(parameter).cpu().reshape(-1).split(_PIECE)):
                # The vector keeps what the last write has rounded away.
                wide.sub_(wide.to(narrow.dtype)).nan_to_num_(0, 0, 0).add_(narrow)

    def write(self, tensors: Optional[Sequence[torch.Tensor]] = None) -> None:
        for parameter, copy in self.parts():
            master = self._masters.get(id(parameter))
            real(parameter).copy_(copy if master is None else real(master).copy_(copy))

    def read_due(self) -> None:
        self.read()

    def write_due(self) -> None:
        self.write()


class Packing(NamedTuple):
    """How parameters are packed into vectors. There is a vector for each type."""

    splits_stacks: bool = False  #: see `sides_of`
    is_wide: bool = False  #: whether parameters of 16 bits get a WideVector
    has_single_matrices: bool = False  #: whether each matrix is a vector of its own, as mixing=powergossip needs it


class Plan(NamedTuple):
    """A vector that is yet to be registered."""

    name: str
    dtype: str
    parameters: list[torch.Tensor]
    sides: list[tuple[int, int]]
    is_matrix: bool

    def places(self) -> dict[int, range]:
        """The elements of each parameter, by its id."""
        ends = list(itertools.accumulate((real(each).numel() for each in self.parameters), initial=0))
        return dict(zip(map(id, self.parameters), map(range, ends, ends[1:])))

    def register(self, comm: Comm, codec: Optional[str] = None, masters: Optional[Masters] = None) -> Vector:
        if self.is_matrix:
            tensor = comm.tensor(self.name, shape=self.sides[0], dtype=self.dtype, codec=codec)
        else:
            tensor = comm._packed_tensor(self.name, self.sides, self.dtype, codec)
        if masters is not None and self.dtype != real_form(self.parameters[0])[0]:
            return WideVector(tensor, self.parameters, masters)
        return Vector(tensor, self.parameters, self.dtype)


def plans_for(name: str, parameters: Iterable[torch.Tensor], packing: Packing) -> list[Plan]:
    def plan_of(title: str, dtype: str, alike: list[torch.Tensor], is_matrix: bool) -> Plan:
        sides = [pair for each in alike for pair in sides_of(each, packing.splits_stacks)]
        if packing.is_wide and dtype in ("float16", "bfloat16"):
            return Plan(f"{title} of {dtype} in float32", "float32", alike, sides, is_matrix)
        return Plan(f"{title} of {dtype}", dtype, alike, sides, is_matrix)

    plans = []
    by_type: dict[str, list[torch.Tensor]] = {}
    for number, each in enumerate(parameters):
        if packing.has_single_matrices and min(sides_of(each, splits_stacks=False)[0]) >= _LEAST_SIDE_OF_MATRIX:
            plans.append(plan_of(f"{name} {number}", real_form(each)[0], [each], is_matrix=True))
        else:
            by_type.setdefault(real_form(each)[0], []).append(each)
    return plans + [plan_of(name, dtype, by_type[dtype], is_matrix=False) for dtype in sorted(by_type)]
