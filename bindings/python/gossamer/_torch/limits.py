"""Limits at which a program clamps its weights."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Optional

import torch

from .._checks.replicas import gather_json, real
from .._core.communicator import Comm

_NO_LIMITS = [-math.inf, math.inf]
_LEAST_AT_LIMIT = 3  # weights of one parameter; training by itself hardly gives two float32 weights the same value
_ROW = 1024  # weights
_SEARCH_PERIOD = 16  # exchanges, if every step has an exchange


def _end_of(values: torch.Tensor, highest: bool) -> tuple[torch.Tensor, torch.Tensor]:
    """The highest or lowest of the flat values, and how often it occurs, if that is below _LEAST_AT_LIMIT. Counting is
    slow, so only the rows that reach furthest are counted."""
    end = torch.amax if highest else torch.amin
    in_rows = len(values) - len(values) % _ROW
    if in_rows > _LEAST_AT_LIMIT * _ROW:
        rows = values[:in_rows].view(-1, _ROW)
        ends = end(rows, 1).to(torch.promote_types(values.dtype, torch.float32))
        furthest = rows.index_select(0, ends.topk(_LEAST_AT_LIMIT, largest=highest).indices)
        values = torch.cat([furthest.view(-1), values[in_rows:]])
    found = end(values, 0)
    return found, (values == found).sum()


def _limits_of(parameter: torch.Tensor) -> list[float]:
    """The lowest and the highest value. A side on which no weights pile up is infinite."""
    values = real(parameter).reshape(-1)
    if values.numel() <= _LEAST_AT_LIMIT:
        return _NO_LIMITS
    ends, at_ends = map(torch.stack, zip(_end_of(values, highest=False), _end_of(values, highest=True)))
    is_limit = (at_ends >= _LEAST_AT_LIMIT) & (ends[0] < ends[1])
    if values.element_size() == 2:  # So few values exist that weights pile up by themselves.
        is_limit &= ends == 0
    return torch.where(is_limit, ends, ends.new_tensor(_NO_LIMITS)).tolist()


def _common(limits: list[list[float]]) -> list[float]:
    return [side[0] if len(set(side)) == 1 else none for side, none in zip(zip(*limits), _NO_LIMITS)]


class Limits:
    """The momentum of an outer step carries weights past a limit, and so does a codec's rounding. The program's next
    step clamps those weights again. But no step follows the last flush, so a flush restores each limit at which the
    weights of all ranks had piled up before the last two exchanges."""

    def __init__(self) -> None:
        self._last: dict[str, list[float]] = {}
        self._seen: Optional[dict[str, list[float]]] = None  # These limits have not moved between two exchanges.
        self._exchanges = 0
        self._limited: set[str] = set()  # These parameters have had a limit at some time.

    def see(self, parameters: Mapping[str, torch.Tensor], *, in_each_step: bool) -> None:
        """After a step of the program, and before the exchange. A search of all parameters `in_each_step` would cost
        as much as the optimiser's step. So most steps then search only the parameters that have had a limit."""
        searches = not in_each_step or self._exchanges < _SEARCH_PERIOD or self._exchanges % _SEARCH_PERIOD == 0
        self._exchanges += 1
        before = self._last
        self._last = {
            name: _limits_of(each) if searches or name in self._limited else _NO_LIMITS
            for name, each in parameters.items()
        }
        self._limited.update(name for name, each in self._last.items() if each != _NO_LIMITS)
        limits = {name: _common([each, before[name]]) for name, each in self._last.items() if name in before}
        self._seen = {name: each for name, each in limits.items() if each != _NO_LIMITS} if before else None

    def forget(self) -> None:
        self._last, self._seen, self._exchanges = {}, None, 0

    def restore(self, comm: Comm, parameters: Mapping[str, torch.Tensor]) -> None:
        """Collective."""
        everybodys = [each for each in gather_json(comm, self._seen) if each is not None]
        for name, parameter in parameters.items():
            if everybodys and all(name in each for each in everybodys):
                real(parameter).clamp_(*_common([each[name] for each in everybodys]))
