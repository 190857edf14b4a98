"""All of a training that a newcomer needs: the module, the optimiser, and whatever else has a state_dict()."""

from __future__ import annotations

import json
import warnings
from collections.abc import Mapping, Sequence
from numbers import Integral, Real
from typing import Any, Callable, Optional

import torch

from ._communicator import Comm
from ._errors import refuse


def _mapped(tree: Any, change: Callable[[str, Any], Any], path: str) -> Any:
    """The same dicts, lists and tuples, with change(path, leaf) for each leaf."""
    if isinstance(tree, dict):
        changed = tree.copy()
        for key, each in tree.items():
            changed[key] = _mapped(each, change, f"{path}.{key}")
        return changed
    if type(tree) in (list, tuple):
        return type(tree)(_mapped(each, change, f"{path}.{index}") for index, each in enumerate(tree))
    return change(path, tree)


class TrainingState:
    """Keeps the tensors where they are, and all plain numbers as one text."""

    def __init__(
        self, comm: Comm, module: torch.nn.Module, optimizer: torch.optim.Optimizer, others: Sequence[Any]
    ) -> None:
        self.steps = 0  #: made so far
        self.stop: Optional[int] = None  #: steps in all
        self._comm = comm
        self._module = module
        self._optimizer = optimizer
        self._others = others
        self._parameters = [each for group in optimizer.param_groups for each in group["params"]]
        self._trained = self._trained_now()
        self._lasting = set(module.state_dict())  # without buffers that are only caches
        self._spare = self._first_moments()
        self._places: dict[str, tuple[int, int]] = {}
        self._written = b""
        self._text = bytearray((1 << 16) + 256 * len(self._parameters))
        comm.keep("numbers", self._text)

    def offer(self) -> None:
        """Before a step begins."""
        if self._trained_now() != self._trained:
            refuse("parameters have been added, frozen or unfrozen since the Group was made: they would drift apart")
        numbers: dict[str, Any] = {"steps": self.steps, "stop": self.stop, "moments": []}

        def note(path: str, leaf: Any) -> None:
            if isinstance(leaf, torch.Tensor):
                self._keep(path, leaf)
            elif isinstance(leaf, (int, float, str)):
                numbers[path] = leaf
            elif isinstance(leaf, Real):  # of NumPy
                numbers[path] = int(leaf) if isinstance(leaf, Integral) else float(leaf)

        for name, tensor in [*self._module.named_parameters(), *self._module.named_buffers()]:
            if tensor.requires_grad or (name in self._lasting and not isinstance(tensor, torch.nn.Parameter)):
                self._keep(f"module.{name}", tensor)
        for index, parameter in enumerate(self._parameters):
            if self._optimizer.state.get(parameter):
                self._spare.pop(index, None)
                numbers["moments"].append(index)
        for path, tree in self._trees().items():
            _mapped(tree, note, path)
        self._written = json.dumps(numbers).encode().ljust(len(self._text))
        if len(self._written) > len(self._text):
            refuse(f"the optimiser and what is kept have {len(numbers)} plain numbers: too many; put them in tensors")
        self._text[:] = self._written

    def take(self, was_outside: bool) -> None:
        """After a step has begun: a newcomer's numbers go where they belong."""
        if self._text == self._written and not was_outside:
            return
        numbers = json.loads(self._text)
        self.steps, self.stop, moments = numbers.pop("steps"), numbers.pop("stop"), set(numbers.pop("moments"))

        def theirs(path: str, leaf: Any) -> Any:
            kind = type(leaf)
            is_of_numpy = path in numbers and kind.__module__ == "numpy"
            return kind(numbers.pop(path)) if is_of_numpy else numbers.pop(path, leaf)

        trees = {path: _mapped(tree, theirs, path) for path, tree in self._trees().items()}
        if numbers:
            warnings.warn(f"this newcomer has no place for the members' {', '.join(numbers)}", stacklevel=3)
        for index, parameter in enumerate(self._parameters):
            self._optimizer.state.pop(parameter, None)
            if index in moments:
                self._optimizer.state[parameter] = trees[f"optimizer.state.{index}"]
            else:
                self._spare[index] = trees[f"optimizer.state.{index}"]
        for index, group in enumerate(self._optimizer.param_groups):
            group.update(trees[f"optimizer.param_groups.{index}"])
        for index, other in enumerate(self._others):
            other.load_state_dict(trees[f"keep.{index}"])

    def _trained_now(self) -> tuple[list[int], int]:
        trained = [id(each) for each in self._module.parameters() if each.requires_grad]
        return trained, len(self._optimizer.param_groups)

    def _trees(self) -> dict[str, Any]:
        trees = {f"keep.{index}": other.state_dict() for index, other in enumerate(self._others)}
        for index, parameter in enumerate(self._parameters):
            trees[f"optimizer.state.{index}"] = self._optimizer.state.get(parameter) or self._spare.get(index, {})
        for index, group in enumerate(self._optimizer.param_groups):
            trees[f"optimizer.param_groups.{index}"] = {key: each for key, each in group.items() if key != "params"}
        return trees

    def _keep(self, name: str, tensor: torch.Tensor) -> None:
        place = tensor.data_ptr(), tensor.numel()
        if self._places.get(name) != place:
            self._comm.keep(name, tensor.detach())
            self._places[name] = place

    def _first_moments(self) -> dict[int, Mapping[str, Any]]:
        """An optimiser makes its moments in its first step, and a newcomer needs their memory before. So it takes a
        step, which is undone."""
        state = self._optimizer.state
        fresh = {i: each for i, each in enumerate(self._parameters) if each.requires_grad and not state.get(each)}
        if not fresh:
            return {}
        gradients = [each.grad for each in self._parameters]
        values = [each.detach().clone() for each in fresh.values()]
        groups = [group.copy() for group in self._optimizer.param_groups]
        for index, parameter in enumerate(self._parameters):
            parameter.grad = torch.zeros_like(parameter) if index in fresh else None
        self._optimizer.step()
        for parameter, gradient in zip(self._parameters, gradients):
            parameter.grad = gradient
        for parameter, value in zip(fresh.values(), values):
            parameter.detach().copy_(value)
        for group, before in zip(self._optimizer.param_groups, groups):
            group.update(before)
        return {index: state.pop(parameter, {}) for index, parameter in fresh.items()}
