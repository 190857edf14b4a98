"""The weights of a module of PyTorch, and what the program does to them besides training."""

from __future__ import annotations

import gc
from collections.abc import Mapping, Sequence
from typing import Any, Callable, Optional

import torch
from torch.nn.parallel import DistributedDataParallel

from .._checks.replicas import checksum_of, form_of, has_plain_memory, real, share_tensors
from .._core.communicator import Comm
from .._core.errors import refuse
from .._training.outer_steps import Weights
from .vectors import Vector, trained_parameters, vectors_of


class _LoadHook:
    """Shows `see` each parameter that `load_state_dict` is about to write into one module, with its new values."""

    def __init__(self, module: torch.nn.Module, see: Callable[[torch.Tensor, torch.Tensor], None]) -> None:
        self._module = module
        self._see = see

    def __call__(self, state: Mapping[str, Any], prefix: str, *_: Any) -> None:
        for name, parameter in self._module.named_parameters(recurse=False):
            values = state.get(prefix + name)
            if isinstance(values, torch.Tensor) and values.shape == parameter.shape:
                self._see(parameter, values)

    def __reduce__(self) -> tuple[Any, ...]:
        # A copy of the module, or a pickled one, gets a hook that does nothing and needs no Gossamer.
        return getattr, ("", "format")


class ModuleWeights(Weights):
    """taker: the class that trains the module, for errors."""

    def __init__(self, module: torch.nn.Module, optimizer: Optional[torch.optim.Optimizer], taker: str) -> None:
        self._module = module
        self._optimizer = optimizer
        self._taker = taker
        self._take_stock()
        self._copies: dict[int, torch.Tensor] = {}  # parts of the vectors, by the parameter's id
        self._loads: dict[int, tuple[int, Optional[int]]] = {}  # checksums before the first load and after the last
        self._hooks: list[Any] = []

    def layout(self) -> dict[str, str]:
        return {name: form_of(each) for name, each in trained_parameters(self._module, self._taker).items()}

    def register(self, comm: Comm) -> Sequence[Vector]:
        self._take_stock()
        vectors = vectors_of(comm, "parameters", list(self.parameters.values()))
        self._copies = {id(parameter): part for vector in vectors for parameter, part in vector.parts()}
        self.watch_loads()
        return vectors

    def watch_loads(self) -> None:
        self.close()
        for module in self._module.modules():
            if next(module.parameters(recurse=False), None) is not None:
                self._hooks.append(module._register_load_state_dict_pre_hook(_LoadHook(module, self._see_load)))

    def close(self) -> None:
        while self._hooks:
            self._hooks.pop().remove()

    def have_changed(self) -> bool:
        return self.change() is not None

    def change(self) -> Optional[str]:
        """The first change since the parameters were registered, in words."""
        now = {name: each for name, each in self._module.named_parameters() if each.requires_grad}
        for name in {**self.parameters, **now}:
            if name not in now or name not in self.parameters:
                return f"'{name}' was {'added or unfrozen' if name in now else 'removed or frozen'}"
            if now[name] is not self.parameters[name]:
                return f"'{name}' was replaced"
            if (now[name].dtype, now[name].shape) != self._forms[name]:
                return f"'{name}' was cast or resized to {form_of(now[name])}"
        return None

    def were_loaded(self) -> bool:
        """Not if the program has put the weights back, as after a validation with averaged weights."""
        loads, self._loads = self._loads, {}
        return any(before != after for before, after in loads.values())

    def are_finite(self) -> bool:
        return all(bool(real(each).isfinite().all()) for each in self._module.parameters() if each.requires_grad)

    def checksum(self) -> int:
        return checksum_of(self.parameters.values())

    def untrained(self) -> dict[str, torch.Tensor]:
        """The buffers, and the parameters that are frozen or have come since the others were registered."""
        others = [(name, each) for name, each in self._module.named_parameters() if not self._is_averaged(each)]
        return self._shared_among([*others, *self._module.named_buffers()])

    def share(self, comm: Comm, root: int, *, trained: bool, takes: bool = True) -> None:
        tensors = self.untrained()
        if trained:
            tensors.update((name, each) for name, each in self._module.named_parameters() if each.requires_grad)
        share_tensors(comm, tensors, root, takes)

    def share_buffers(self, comm: Comm) -> None:
        share_tensors(comm, self._shared_among(list(self._module.named_buffers())), 0)

    def clear_moments(self) -> None:
        """The optimiser begins anew for all parameters, since some keep their whole state under the first one."""
        if self._optimizer is None:
            return
        values = [each for state in self._optimizer.state.values() for each in state.values()]
        if not all(bool(each.isfinite().all()) for each in values if isinstance(each, torch.Tensor)):
            self._optimizer.state.clear()

    def expect_no_averaging(self) -> None:
        # A module does not know its wrapper. The search is slow, and made only after the ranks were found alike.
        mine = set(map(id, self.parameters.values()))
        for each in gc.get_objects():
            if issubclass(type(each), DistributedDataParallel) and not mine.isdisjoint(map(id, each.parameters())):
                refuse(
                    "the module is inside a DistributedDataParallel, which averages the gradients in every step: train "
                    f"it under {self._taker} without that wrapper, or register PyTorch's noop_hook on the wrapper"
                )

    def _take_stock(self) -> None:
        self.parameters = trained_parameters(self._module, self._taker)  #: as they were when last registered
        self._forms = {name: (each.dtype, each.shape) for name, each in self.parameters.items()}
        self._all = {id(each): (each, each.shape) for each in self._module.parameters()}  # the frozen ones, too

    def _is_averaged(self, parameter: torch.Tensor) -> bool:
        """Whether ranks differ in the parameter only by their local steps, so that the mean makes sense."""
        known = self._all.get(id(parameter))
        return parameter.requires_grad and known is not None and known[1] == parameter.shape

    def _shared_among(self, tensors: Sequence[tuple[str, torch.Tensor]]) -> dict[str, torch.Tensor]:
        own = getattr(self._module, "_ddp_params_and_buffers_to_ignore", ())
        return {name: each for name, each in tensors if name not in own and has_plain_memory(each)}

    def _see_load(self, parameter: torch.Tensor, values: torch.Tensor) -> None:
        if not (has_plain_memory(parameter) and has_plain_memory(values)):
            return
        values = values.detach().to(parameter.dtype)
        before = self._loads[id(parameter)][0] if id(parameter) in self._loads else checksum_of([parameter])
        # torch.distributed.checkpoint first writes into the parameters, and then loads them into themselves.
        is_written = values.data_ptr() == parameter.data_ptr()
        self._loads[id(parameter)] = before, None if is_written else checksum_of([values])
        copy = self._copies.get(id(parameter))
        if copy is not None and copy.shape == real(values).shape:
            copy.copy_(real(values))
