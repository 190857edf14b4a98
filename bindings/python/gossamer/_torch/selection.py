"""Which parameters of a module the ranks exchange."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Optional

import torch

from .._checks.replicas import fingerprint, form_of, has_values
from .._core.errors import refuse
from .optimisers import Optimisers

Tensors = dict[str, torch.Tensor]


def expect_known(module: torch.nn.Module, local: Sequence[str]) -> None:
    if isinstance(local, str):
        refuse(f"local is the text '{local}': pass a list of names, as in local=['{local}']")
    names = [name for name, _ in [*module.named_parameters(), *module.named_buffers()]]
    for wanted in local:
        if not any(_is_within(name, wanted) for name in names):
            refuse(f"local= has '{wanted}', and the module has no such parameter, buffer or layer: it has '{names[0]}'")


def _is_within(name: str, part: str) -> bool:
    return name == part or name.startswith(f"{part}.")


def shared_among(module: torch.nn.Module, local: Sequence[str], named: Iterable[tuple[str, torch.Tensor]]) -> Tensors:
    """Leaves out what stays each rank's own. local: the names of parameters, buffers and layers."""
    ignored = {name.lstrip(".") for name in getattr(module, "_ddp_params_and_buffers_to_ignore", ())}
    return {
        name: each for name, each in named if name not in ignored and not any(_is_within(name, own) for own in local)
    }


class Selection:
    """A parameter is exchanged while it is trained. `requires_grad` alone does not tell: a GAN freezes its critic in
    every step. So a parameter stays in the selection until it has rested, and a frozen parameter enters the selection
    when an optimiser changes it."""

    def __init__(self, module: torch.nn.Module, optimisers: Optimisers, local: Sequence[str]) -> None:
        self._module = module
        self._optimisers = optimisers
        self._local = local
        self._staying: Tensors = {}  # They are selected even while they are frozen.
        self._fingerprints: dict[int, tuple[int, int]] = {}  # of the frozen parameters outside, by their ids
        self._explained: set[int] = set()  # The ids of parameters whose optimiser has been searched for.
        self.take_stock()

    def take_stock(self) -> None:
        """Says that the parameters that are wanted now have been registered."""
        self.parameters = self.wanted()  #: as they were when last registered
        if not self.parameters:
            refuse("the module has no parameters that require gradients, and that are not local")
        self._staying = dict(self.parameters)
        self._forms = {name: (each.dtype, each.shape) for name, each in self.parameters.items()}
        self._all = {id(each): (each, each.shape) for each in self._module.parameters()}  # the frozen ones, too

    def shared(self, named: Iterable[tuple[str, torch.Tensor]]) -> Tensors:
        return shared_among(self._module, self._local, named)

    def wanted(self) -> Tensors:
        trained = self.shared(each for each in self._module.named_parameters() if each[1].requires_grad)
        named = self._module.named_parameters()
        return {name: each for name, each in named if name in trained or self._staying.get(name) is each}

    def frozen(self) -> Tensors:
        """The parameters that the ranks have alike without exchanges."""
        wanted = self.wanted()
        named = self._module.named_parameters()
        return self.shared((name, each) for name, each in named if name not in wanted and has_values(each))

    def is_new(self, parameter: torch.Tensor) -> bool:
        """Whether the parameter has come since the last registration, so that the ranks' values are unrelated."""
        known = self._all.get(id(parameter))
        return known is None or known[1] != parameter.shape

    def change(self) -> Optional[str]:
        """The first change since the parameters were registered, in words."""
        now = self.wanted()
        present = dict(self._module.named_parameters())
        for name in {**self.parameters, **now}:
            if name in self.parameters and present.get(name, self.parameters[name]) is not self.parameters[name]:
                return f"'{name}' was replaced"
            if name not in now or name not in self.parameters:
                return f"'{name}' was {'added or unfrozen' if name in now else 'removed or frozen'}"
            if (now[name].dtype, now[name].shape) != self._forms[name]:
                return f"'{name}' was cast or resized to {form_of(now[name])}"
        return None

    def keep_only(self, names: Iterable[str]) -> None:
        """Of the frozen and the local parameters, selects just these."""
        present = dict(self._module.named_parameters())
        self._staying = {name: present[name] for name in names if name in present}

    def look_for_steps(self) -> None:
        """Selects the frozen parameters that an optimiser has changed since the last call."""
        self._staying = self.shared(self._staying.items())
        frozen = {name: each for name, each in self.frozen().items() if each.is_floating_point() or each.is_complex()}
        before, self._fingerprints = self._fingerprints, {id(each): fingerprint(each) for each in frozen.values()}
        moved = {
            name: each
            for name, each in frozen.items()
            if id(each) in before and before[id(each)] != self._fingerprints[id(each)]
        }
        if moved:
            self._optimisers.find_owners(each for each in moved.values() if id(each) not in self._explained)
            self._explained.update(map(id, moved.values()))
            stepped = self._optimisers.with_steps()
            self._staying.update((name, each) for name, each in moved.items() if id(each) in stepped)

    def overlook(self, parameter: Optional[torch.Tensor] = None) -> None:
        """Says that no optimiser has made the change of this parameter, or without the argument of any parameter."""
        if parameter is None:
            self._fingerprints.clear()
            self.look_for_steps()
        else:
            self._fingerprints.pop(id(parameter), None)
