"""The optimisers that train a module."""

from __future__ import annotations

import gc
import math
import numbers
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Union

import torch

from .._checks.replicas import real
from .._core.errors import refuse

OneOrSeveral = Union[torch.optim.Optimizer, Sequence[torch.optim.Optimizer]]


def living(kind: type) -> list[Any]:
    """All objects of this class. A parameter does not know its optimiser or its wrapper. The search is slow."""
    classes = [kind]
    for each in classes:
        classes += type.__subclasses__(each)
    # A list of all objects would hold the tuples that other threads are still building, which makes those threads fail.
    return [each for each in gc.get_referrers(*classes) if issubclass(type(each), kind)]


def parameters_of(optimiser: torch.optim.Optimizer) -> list[torch.Tensor]:
    return [each for group in optimiser.param_groups for each in group["params"]]


def steps_in_place(optimiser: torch.optim.Optimizer) -> bool:
    """Whether this is one of PyTorch's own optimisers, which keep no master weights."""
    return type(optimiser).__module__.startswith("torch.optim")


def hides_its_groups(optimiser: object) -> bool:
    """Whether this is a wrapper without `param_groups`. Only a search finds the optimiser inside."""
    return not hasattr(optimiser, "param_groups") and (hasattr(optimiser, "step") or hasattr(optimiser, "state"))


class Optimisers:
    """Those that the program has named, and those that a search has found since."""

    def __init__(self, named: OneOrSeveral | None) -> None:
        self.named: list[Any] = [] if named is None else list(named) if isinstance(named, (list, tuple)) else [named]
        for each in self.named:
            if isinstance(each, str):
                refuse(f"optimizer is the text {each!r}: the arguments are in another order, so pass it as config=")
            if not hasattr(each, "param_groups"):
                refuse(f"optimizer is a {type(each).__name__}: pass an optimiser, or a list of optimisers")
        self._known = list(self.named)

    def __iter__(self) -> Iterator[torch.optim.Optimizer]:
        return iter(self._known)

    def parameters(self) -> list[torch.Tensor]:
        return [each for optimiser in self for each in parameters_of(optimiser)]

    def highest_learning_rate(self) -> float:
        """Of all groups at present. It is 0 if none has a positive number as its rate."""
        named = (group.get("lr") for optimiser in self for group in optimiser.param_groups)
        rates = (each.max().item() if isinstance(each, torch.Tensor) else each for each in named)
        floats = (float(each) for each in rates if isinstance(each, numbers.Real))
        return max((each for each in floats if 0 < each < math.inf), default=0)

    def others(self) -> list[torch.optim.Optimizer]:
        """Searches the process for optimisers that are not known yet."""
        known = {id(each.param_groups) for each in self}  # A wrapper has the groups of the optimiser inside it.
        found = {id(each.param_groups): each for each in living(torch.optim.Optimizer) if hasattr(each, "param_groups")}
        return [each for groups, each in found.items() if groups not in known]

    def add(self, optimisers: Iterable[torch.optim.Optimizer]) -> None:
        self._known.extend(optimisers)

    def find_owners(self, parameters: Iterable[torch.Tensor]) -> None:
        """Searches only if no known optimiser owns one of these parameters."""
        unowned = set(map(id, parameters)) - set(map(id, self.parameters()))
        if unowned:
            self.add(each for each in self.others() if not unowned.isdisjoint(map(id, parameters_of(each))))

    def clear_moments(self) -> None:
        """An optimiser begins anew for all parameters, since some keep their whole state under the first one."""
        for optimiser in self:
            values = [each for state in optimiser.state.values() for each in state.values()]
            if not all(bool(real(each).isfinite().all()) for each in values if isinstance(each, torch.Tensor)):
                optimiser.state.clear()
