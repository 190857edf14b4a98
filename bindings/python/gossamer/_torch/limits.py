"""Limits at which a program clamps its weights."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Optional

import torch

from .._checks.replicas import gather_json, real
from .._core.communicator import Comm
from .stacks import stacks

_NO_LIMITS = [-math.inf, math.inf]
_LEAST_AT_LIMIT = 3  # weights of one parameter; training by itself hardly gives two float32 weights the same value
_BLOCK = 1024  # weights
_SEARCH_PERIOD = 16  # exchanges, if every step has an exchange


def _end_of(values: torch.Tensor, highest: bool) -> tuple[torch.Tensor, torch.Tensor]:
    """The highest or lowest value of each row, and how often it occurs, if that is below _LEAST_AT_LIMIT. Counting is
    slow, so only the blocks that reach furthest are counted."""
    end = torch.amax if highest else torch.amin
    rows, length = values.shape
    in_blocks = length - length % _BLOCK
    if in_blocks > _LEAST_AT_LIMIT * _BLOCK:
        blocks = values[:, :in_blocks].view(rows, -1, _BLOCK)
        ends = end(blocks, 2).to(torch.promote_types(values.dtype, torch.float32))
        furthest = ends.topk(_LEAST_AT_LIMIT, largest=highest).indices
        chosen = blocks.gather(1, furthest.unsqueeze(2).expand(-1, -1, _BLOCK))
        values = torch.cat([chosen.view(rows, -1), values[:, in_blocks:]], 1)
    found = end(values, 1)
    return found, (values == found.unsqueeze(1)).sum(1, dtype=torch.int32)


def _limits_of(stack: torch.Tensor) -> list[list[float]]:
    """The lowest and the highest value of each tensor. A side on which no weights pile up is infinite."""
    values = stack.reshape(len(stack), stack[0].numel())
    if values.shape[1] <= _LEAST_AT_LIMIT:
        return [_NO_LIMITS] * len(values)
    both = zip(_end_of(values, highest=False), _end_of(values, highest=True))
    ends, at_ends = (torch.stack(each, 1) for each in both)
    is_limit = (at_ends >= _LEAST_AT_LIMIT) & (ends[:, :1] < ends[:, 1:])
    if values.element_size() == 2:  # So few values exist that weights pile up by themselves.
        is_limit &= ends == 0
    return torch.where(is_limit, ends, ends.new_tensor(_NO_LIMITS)).tolist()


def _common(limits: list[list[float]]) -> list[float]:
    lows, highs = map(set, zip(*limits))
    return [lows.pop() if len(lows) == 1 else -math.inf, highs.pop() if len(highs) == 1 else math.inf]


def _lasting(before: Mapping[str, list[float]], now: Mapping[str, list[float]]) -> dict[str, list[float]]:
    limits = {name: _common([each, before[name]]) for name, each in now.items() if name in before}
    return {name: each for name, each in limits.items() if each != _NO_LIMITS}


class Limits:
    """The momentum of an outer step carries weights past a limit, and so does a codec's rounding. The program's next
    step clamps those weights again. But no step follows the last flush, so a flush restores each limit at which the
    weights of all ranks had piled up before the last two exchanges."""

    def __init__(self) -> None:
        self._last: Optional[dict[str, list[float]]] = None  # of the parameters that had any before the last exchange
        self._seen: Optional[dict[str, list[float]]] = None  # These limits have not moved between two exchanges.
        self._exchanges = 0
        self._limited: set[str] = set()  # These parameters have had a limit at some time.

    def see(self, parameters: Mapping[str, torch.Tensor], *, in_each_step: bool) -> None:
        """After a step of the program, and before the exchange. A search of all parameters `in_each_step` would cost
        as much as the optimiser's step. So most steps then search only the parameters that have had a limit."""
        searches = not in_each_step or self._exchanges < _SEARCH_PERIOD or self._exchanges % _SEARCH_PERIOD == 0
        self._exchanges += 1
        searched = parameters if searches else {name: parameters[name] for name in parameters.keys() & self._limited}
        found = (pair for names, stack in stacks(searched) for pair in zip(names, _limits_of(stack)))
        before, self._last = self._last, {name: each for name, each in found if each != _NO_LIMITS}
        self._limited.update(self._last)
        self._seen = None if before is None else _lasting(before, self._last)

    def forget(self) -> None:
        self._last, self._seen, self._exchanges = None, None, 0

    def restore(self, comm: Comm, parameters: Mapping[str, torch.Tensor]) -> None:
        """Collective."""
        everybodys = [each for each in gather_json(comm, self._seen) if each is not None]
        for name, parameter in parameters.items():
            if everybodys and all(name in each for each in everybodys):
                real(parameter).clamp_(*_common([each[name] for each in everybodys]))
