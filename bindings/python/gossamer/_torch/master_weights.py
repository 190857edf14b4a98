"""Makes the weights that an exchange writes last, although an optimiser has master weights."""

from __future__ import annotations

import contextlib
import ctypes
import operator
import warnings
from collections.abc import Iterator
from typing import NamedTuple, Optional

import torch

from .._checks.replicas import fingerprint, has_values, piece_length, real
from .._core.arrays import FLOATS, type_name
from .._core.errors import check, refuse
from .._core.library import library
from .layers import Layers
from .optimisers import Optimisers, parameters_of, steps_in_place
from .selection import requires_grad

_SAMPLED = 1024  # elements of one parameter
_MOST_UNDONE = 3  # exchanges in a row
_FIRST_COMPARED = 4096  # elements, in which nearly all tensors show that they are no masters
_NARROW = frozenset([torch.float16, torch.bfloat16])

Pairs = list[tuple[torch.Tensor, torch.Tensor]]  # of a parameter and its master


def _is_narrow(tensor: torch.Tensor) -> bool:
    return tensor.dtype in _NARROW


def _is_wide(value: object) -> bool:
    return isinstance(value, torch.Tensor) and value.dtype in (torch.float32, torch.float64)


def _sample_of(parameter: torch.Tensor) -> torch.Tensor:
    values = real(parameter).reshape(-1)
    return values[:: max(len(values) // _SAMPLED, 1)].to(torch.promote_types(values.dtype, torch.float32), copy=True)


def _are_alike(one: torch.Tensor, other: torch.Tensor) -> bool:
    return (one.shape, one.device) == (other.shape, other.device)


def _is_in_host_memory(flat: torch.Tensor) -> bool:
    return type(flat) is torch.Tensor and flat.is_cpu and flat.is_contiguous() and not flat.is_neg()


def _is_rounded(wide: torch.Tensor, narrow: torch.Tensor, length: int) -> bool:
    """Whether `narrow` has the bits of `wide` in its own type. PyTorch compares `length` elements at a time."""
    wide, narrow = real(wide).reshape(-1), real(narrow).reshape(-1)
    if wide.shape != narrow.shape:
        return False
    if wide.dtype == torch.float32 and _is_in_host_memory(wide) and _is_in_host_memory(narrow):
        are, dtype = ctypes.c_int(), FLOATS[type_name(narrow.dtype)]
        check(library.goss_are_rounded(wide.data_ptr(), narrow.data_ptr(), len(wide), dtype, ctypes.byref(are)))
        return bool(are)
    if len(wide) <= _FIRST_COMPARED:
        return _have_same_bits(wide.to(narrow), narrow)
    ends = [0, *range(_FIRST_COMPARED, len(wide), length - length % 4), len(wide)]
    return all(_have_same_bits(wide[start:end].to(narrow), narrow[start:end]) for start, end in zip(ends, ends[1:]))


def _have_same_bits(one: torch.Tensor, other: torch.Tensor) -> bool:
    """Of flat tensors of 16 bits. `torch.equal` takes as long for a wide element as for a narrow one."""
    in_fours = (len(one) | one.storage_offset() | other.storage_offset()) % 4 == 0
    word = torch.int64 if in_fours and one.stride() == other.stride() == (1,) else torch.int16
    return torch.equal(one.view(word), other.view(word))


def update_masters(pairs: Pairs) -> None:
    """Gives the masters what has been written to their parameters. Unchanged weights keep their precision."""
    length = piece_length(parameter for parameter, _ in pairs)
    for parameter, master in pairs:
        if not _is_rounded(master, parameter, length):
            new, old = real(parameter), real(master)
            old.copy_(torch.where(old.to(new) == new, old, new.to(old)))


class _Written(NamedTuple):
    parameter: torch.Tensor
    before: torch.Tensor  # samples
    after: torch.Tensor


class MasterWeights:
    """An optimiser may keep a float32 *master* of each 16-bit parameter, and copy the master into the module in each
    step. A master is known by its values: rounded, they are the parameter's. Other ways in which a program undoes the
    exchanges show in a sample of the weights, one step later."""

    def __init__(self, layers: Layers, optimisers: Optimisers) -> None:
        self._layers = layers
        self._optimisers = optimisers
        self._written: Optional[_Written] = None
        self._undone = 0  # exchanges in a row
        self._has_searched = False
        own = set(map(id, self._parameters()))
        for optimiser in optimisers:
            theirs = parameters_of(optimiser)
            has_masters = self._halves() and own.isdisjoint(map(id, theirs)) and any(map(_is_wide, theirs))
            if has_masters and not self._masters_in(optimiser) and not self._has_owners():
                refuse(self._complaint(optimiser))
        if not optimisers.named and self._halves():  # The first step would undo the common beginning.
            optimisers.add(each for each in optimisers.others() if self._masters_in(each))

    def foreign_parameters(self) -> list[torch.Tensor]:
        """What the optimisers train besides the module's parameters and their masters."""
        known = set(map(id, [*self._parameters(), *(master for _, master in self._masters())]))
        return [each for each in self._optimisers.parameters() if each.requires_grad and id(each) not in known]

    @contextlib.contextmanager
    def writing(self) -> Iterator[Pairs]:
        """Around all that may write into the module. The pairs that the yielded list has at the end get an update."""
        masters = self._masters()
        sampled = max(filter(requires_grad, self._parameters()), key=torch.numel, default=None)
        before = None if sampled is None else _sample_of(sampled)
        try:
            yield masters
        finally:
            update_masters(masters)
        if sampled is not None and before is not None and not torch.equal(after := _sample_of(sampled), before):
            self._written = _Written(sampled, before, after)

    def check(self) -> None:
        """After each step of the optimiser."""
        written, self._written = self._written, None
        if written is None or not _are_alike(now := _sample_of(written.parameter), written.before):
            return
        is_undone = bool((now - written.before).norm() < (written.after - written.before).norm() / 4)
        if not is_undone:
            self._undone = 0
            return
        self._undone += 1
        if not self._has_searched:
            self._has_searched = True
            self._optimisers.add(each for each in self._optimisers.others() if self._masters_in(each))
        if self._undone == _MOST_UNDONE and not self._is_kept(written.parameter):
            if _is_narrow(written.parameter):
                refuse(self._complaint(next(iter(self._optimisers), None)))
            # Wider weights need no masters, and steps that each reach a rank's own optimum look the same.
            text = (
                "gossamer: each step undoes the exchange before it, so the ranks learn nothing from each other. Take "
                "an optimiser that changes the weights, instead of computing them from a copy of its own"
            )
            warnings.warn(text, RuntimeWarning, stacklevel=3)

    def _is_kept(self, parameter: torch.Tensor) -> bool:
        """Whether the exchanges reach the parameter's master, or one of PyTorch's own optimisers trains the parameter
        itself. Near the optimum of unlike data the steps undo the exchanges, too, and rightly so."""
        if any(parameter is half for half, _ in self._masters()):
            return True
        self._optimisers.find_owners([parameter])
        owners = [each for each in self._optimisers if any(parameter is other for other in parameters_of(each))]
        return any(map(steps_in_place, owners))

    def _parameters(self) -> list[torch.Tensor]:
        return list(self._layers.parameters().values())

    def _halves(self) -> list[torch.Tensor]:
        parameters = self._parameters()
        if _NARROW.isdisjoint(map(operator.attrgetter("dtype"), parameters)):
            return []
        return [each for each in parameters if _is_narrow(each) and has_values(each)]

    def _has_owners(self) -> bool:
        return not set(map(id, self._optimisers.parameters())).isdisjoint(map(id, self._parameters()))

    def _masters(self) -> Pairs:
        return [pair for optimiser in self._optimisers for pair in self._masters_in(optimiser)]

    def _masters_in(self, optimiser: torch.optim.Optimizer) -> Pairs:
        """A master is among the optimiser's parameters, or in its state."""
        halves = self._halves()
        if not halves:
            return []
        length = piece_length(halves)
        kept = [
            (name, half, each)
            for half in halves
            for name, each in optimiser.state.get(half, {}).items()
            if _is_wide(each) and each.shape == half.shape and _is_rounded(each, half, length)
        ]
        names = set()
        for name, half, _ in kept:
            if name not in names and ("master" in str(name) or fingerprint(half) != 0):  # A moment may be 0, too.
                names.add(name)
        pairs = [(half, each) for name, half, each in kept if name in names]
        own = set(map(id, self._parameters()))
        foreign = [each for each in parameters_of(optimiser) if id(each) not in own and _is_wide(each)]
        unpaired: dict[object, list[torch.Tensor]] = {}
        for half in halves if foreign else ():
            unpaired.setdefault((half.shape, half.dtype, fingerprint(half)), []).append(half)
        kinds = {each.dtype for each in halves}
        for master in foreign:
            keys = [(master.shape, kind, fingerprint(real(master).to(kind))) for kind in kinds]
            if alike := next((unpaired[key] for key in keys if unpaired.get(key)), None):
                pairs.append((alike.pop(0), master))
        return pairs

    @staticmethod
    def _complaint(optimiser: Optional[torch.optim.Optimizer]) -> str:
        who = "the program" if optimiser is None else f"the optimiser {type(optimiser).__name__}"
        return (
            f"{who} overwrites the weights from master weights of its own, so the ranks learn nothing from each other. "
            "Take an optimiser with one master for each parameter, or keep the model in float32 under torch.autocast"
        )
