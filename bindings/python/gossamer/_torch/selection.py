"""Which parameters of a module the ranks exchange."""

from __future__ import annotations

import functools
import itertools
import operator
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple, Optional

import torch
from torch.utils.hooks import unserializable_hook

from .._checks.replicas import form_of, has_values
from .._core.errors import refuse
from .layers import Layers, Tensors

# Each step asks every parameter, and `map` does that without a line of Python.
requires_grad = operator.attrgetter("requires_grad")
_type_and_shape = operator.attrgetter("dtype", "shape")


def expect_known(module: torch.nn.Module, local: Sequence[str]) -> None:
    if isinstance(local, str):
        refuse(f"local is the text '{local}': pass a list of names, as in local=['{local}']")
    names = [name for name, _ in [*module.named_parameters(), *module.named_buffers()]]
    for wanted in local:
        if not any(_is_within(name, wanted) for name in names):
            refuse(f"local= has '{wanted}', and the module has no such parameter, buffer or layer: it has '{names[0]}'")


def _is_within(name: str, part: str) -> bool:
    return name == part or name.startswith(f"{part}.")


def _ignored_by(module: torch.nn.Module) -> set[str]:
    return {name.lstrip(".") for name in getattr(module, "_ddp_params_and_buffers_to_ignore", ())}


def shared_among(module: torch.nn.Module, local: Sequence[str], named: Iterable[tuple[str, torch.Tensor]]) -> Tensors:
    """Leaves out what stays each rank's own. local: the names of parameters, buffers and layers."""
    ignored = _ignored_by(module)
    if not (ignored or local):
        return dict(named)
    parts = tuple(f"{own}." for own in local)
    return {name: each for name, each in named if not (name in ignored or f"{name}.".startswith(parts))}


class _Wanted(NamedTuple):
    """A selection, and all that it depends on."""

    parameters: Tensors
    of_layers: Tensors
    staying: Tensors
    flags: tuple[list[bool], set[str]]  #: which parameters require gradients, and which names are ignored


class Selection:
    """A parameter is exchanged while it is trained. `requires_grad` alone does not tell: a GAN freezes its critic in
    every step. So a parameter stays in the selection until it has rested, and a frozen parameter enters the selection
    when it gets a gradient. outside: parameters that count as the module's."""

    def __init__(self, layers: Layers, local: Sequence[str], outside: Sequence[torch.Tensor]) -> None:
        self._layers = layers
        self._outside = {f"parameter {number} outside the module": each for number, each in enumerate(outside)}
        self._unsaved: set[str] = set()  # A loaded state has no place for these, so only a flush merges them.
        self._local = local
        self._staying: Tensors = {}  # They are selected even while they are frozen.
        self._watched: dict[int, tuple[torch.Tensor, Any]] = {}  # frozen parameters with their hooks, by their ids
        self._with_gradients: set[int] = set()  # Their ids, if they have had a gradient since the last look.
        self._wanted: Optional[_Wanted] = None
        self.take_stock()

    def take_stock(self) -> None:
        """Says that the parameters that are wanted now have been registered."""
        self.parameters = self.wanted()  #: as they were when last registered
        if not self.parameters:
            refuse("the module has no parameters that require gradients, and that are not local")
        self._staying = dict(self.parameters)
        self._forms = {name: _type_and_shape(each) for name, each in self.parameters.items()}
        self._all = {id(each): (each, each.shape) for each in self.present().values()}  # the frozen ones, too

    def present(self) -> Tensors:
        return {**self._layers.parameters(), **self._outside}

    def shared(self, named: Iterable[tuple[str, torch.Tensor]]) -> Tensors:
        return shared_among(self._layers.module, self._local, named)

    def local(self) -> list[torch.Tensor]:
        """The parameters and buffers that stay this rank's own."""
        if not (self._local or _ignored_by(self._layers.module)):
            return []
        named = [*self._layers.parameters().items(), *self._layers.buffers().items()]
        shared = {**self.shared(named), **self.parameters}
        return [each for name, each in named if name not in shared]

    def trained(self) -> Tensors:
        """All parameters that require gradients, with the local ones."""
        return {name: each for name, each in self._layers.parameters().items() if each.requires_grad}

    def wanted(self) -> Tensors:
        """The caller must not change the result."""
        of_layers, last = self._layers.parameters(), self._wanted
        present = itertools.chain(of_layers.values(), self._outside.values())
        flags = list(map(requires_grad, present)), _ignored_by(self._layers.module)
        if last is None or last.of_layers is not of_layers or last.staying is not self._staying or last.flags != flags:
            last = self._wanted = _Wanted(self._wanted_among(self.present()), of_layers, self._staying, flags)
        return last.parameters

    def _wanted_among(self, present: Tensors) -> Tensors:
        staying, named = self._staying, present.items()
        further = [(name, each) for name, each in named if staying.get(name) is not each and each.requires_grad]
        added = self.shared(further).keys() - self._unsaved
        return {name: each for name, each in named if staying.get(name) is each or name in added}

    def frozen(self) -> Tensors:
        """The parameters that the ranks have alike without exchanges."""
        return self._frozen_among(self.present())

    def _frozen_among(self, present: Tensors) -> Tensors:
        wanted = self._wanted_among(present)
        return self.shared((name, each) for name, each in present.items() if name not in wanted and has_values(each))

    def is_new(self, parameter: torch.Tensor) -> bool:
        """Whether the parameter has come since the last registration, so that the ranks' values are unrelated."""
        known = self._all.get(id(parameter))
        return known is None or known[1] != parameter.shape

    def change(self) -> Optional[str]:
        """The first change since the parameters were registered, in words."""
        now = self.wanted()
        forms = dict(zip(now, map(_type_and_shape, now.values())))
        if forms == self._forms and all(map(operator.is_, now.values(), self.parameters.values())):
            return None
        present = self.present()
        for name in {**self.parameters, **now}:
            if name in self.parameters and present.get(name, self.parameters[name]) is not self.parameters[name]:
                return f"'{name}' was replaced"
            if name not in now or name not in self.parameters:
                return f"'{name}' was {'added or unfrozen' if name in now else 'removed or frozen'}"
            if forms[name] != self._forms[name]:
                return f"'{name}' was cast or resized to {form_of(now[name])}"
        return None

    def keep_only(self, names: Iterable[str]) -> None:
        """Of the frozen parameters, selects just these."""
        present = self.present()
        self._staying = self.shared((name, present[name]) for name in names if name in present)

    def resume(self, names: Sequence[str]) -> None:
        """names: of the parameters that a state has."""
        self._unsaved = self._outside.keys() - set(names)
        self.keep_only(names)

    def look_for_gradients(self) -> set[str]:
        """Selects the frozen parameters that have had a gradient since the last call, and returns their names."""
        seen, self._with_gradients = self._with_gradients, set()
        trained = {name: each for name, each in self.present().items() if id(each) in seen} if seen else {}
        staying = self.shared({**self._staying, **trained}.items())
        if trained or len(staying) < len(self._staying):
            self._staying = staying
        self.watch_frozen()
        return set(trained)

    def watch_frozen(self) -> None:
        """A parameter takes a hook only while it requires gradients, but keeps the hook while it is frozen."""
        present = self.present()
        new = set(map(id, itertools.filterfalse(requires_grad, present.values()))) - self._watched.keys()
        unwatched = {name: each for name, each in present.items() if id(each) in new} if new else {}
        for parameter in self._frozen_among(unwatched).values():
            can_learn = (parameter.is_floating_point() or parameter.is_complex()) and not parameter.is_inference()
            if can_learn and id(parameter) not in self._watched:
                hook = unserializable_hook(functools.partial(self._see_gradient, id(parameter)))
                self._watched[id(parameter)] = parameter, parameter.requires_grad_(True).register_hook(hook)
                parameter.requires_grad_(False)

    def close(self) -> None:
        while self._watched:
            self._watched.popitem()[1][1].remove()

    def _see_gradient(self, key: int, _: torch.Tensor) -> None:
        self._with_gradients.add(key)
