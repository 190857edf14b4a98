"""Copies of a training's last forward passes, which a flush makes again."""

from __future__ import annotations

import collections
import contextlib
import random
import sys
import weakref
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple, Optional

import torch
from torch.nn import Module

from .islands import unwrapped
from .step_hook import is_being_compiled

_KEPT = 4  # calls of one module, from so many steps
_PLAIN = bool, int, float, complex, str, type(None), torch.dtype, torch.device


class _Call(NamedTuple):
    step: int
    inputs: Optional[tuple[tuple[Any, ...], dict[str, Any]]]  # the arguments and keywords, unless they cannot be copied
    modes: list[tuple[Module, bool]]  # whether each layer was training


def _copy(value: Any) -> Any:
    """Raises TypeError for an object that a forward pass might change."""
    if isinstance(value, torch.Tensor):
        return value.detach().clone()
    if isinstance(value, _PLAIN):
        return value
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return type(value)(*map(_copy, value))
    if isinstance(value, (list, tuple)):
        return type(value)(map(_copy, value))
    if isinstance(value, dict):
        return type(value)({name: _copy(each) for name, each in value.items()})
    raise TypeError(type(value))


class LastCalls:
    """Records the calls of the outermost modules that have some of the `layers`. That is the model, unless the program
    calls the model's parts by itself."""

    def __init__(self, model: Module) -> None:
        self._model = model
        self._layers: dict[int, list[Module]] = {}  # by the id of each module that has some
        self._around: dict[int, set[int]] = {}  # the ids of the modules that have the module with this id
        self._calls: dict[int, tuple[Module, collections.deque[_Call]]] = {}
        self._step = 0

    def watch(self, layers: Sequence[Module]) -> None:
        wanted = set(map(id, layers))
        parts = {id(each): list(each.modules()) for each in self._model.modules()} if wanted else {}
        found = {key: [each for each in inner if id(each) in wanted] for key, inner in parts.items()}
        self._layers = {key: inner for key, inner in found.items() if inner}
        self._around = {key: set() for key in self._layers}
        for key in self._layers:
            for inner in self._layers.keys() & map(id, parts[key][1:]):
                self._around[inner].add(key)
        self._calls = {key: each for key, each in self._calls.items() if key in self._layers}
        _set_listening(self, bool(wanted))

    def close(self) -> None:
        self.watch([])

    def end_step(self) -> None:
        self._step += 1

    def replay(self) -> None:
        """Makes the last steps' calls again. They change no tensor of the model, no mode and no random numbers.
        Raises if a call could not be copied, or fails."""
        with torch.no_grad(), _same_random_numbers(self._model), _same_tensors_and_modes(self._model):
            for module, calls in list(self._calls.values()):
                for call in (each for each in calls if each.step >= self._step - _KEPT):
                    if call.inputs is None:
                        raise TypeError("a call has arguments that cannot be copied")
                    for layer, is_training in call.modes:
                        layer.training = is_training
                    arguments, keywords = _copy(call.inputs)
                    module(*arguments, **keywords)

    def _see(self, module: Module, arguments: tuple[Any, ...], caller: Any) -> None:
        key = id(module)
        if key not in self._layers or any(map(self._is_called_in_this_step, self._around[key])):
            return
        if not any(each.training for each in self._layers[key]):
            return
        inputs = None
        with contextlib.suppress(TypeError, KeyError):
            inputs = _copy((arguments, caller.f_locals["kwargs"]))  # PyTorch shows the keywords to no global hook.
        _, calls = self._calls.setdefault(key, (module, collections.deque(maxlen=_KEPT)))
        calls.append(_Call(self._step, inputs, [(each, each.training) for each in module.modules()]))

    def _is_called_in_this_step(self, key: int) -> bool:
        return key in self._calls and self._calls[key][1][-1].step == self._step


# ---- The hook --------------------------------------------------------------------------------------------------------

# A hook on the model itself would be copied and pickled with the model, and TorchScript would try to compile it.
_listeners: weakref.WeakSet[LastCalls] = weakref.WeakSet()
_handles: list[Any] = []


def _set_listening(listener: LastCalls, listens: bool) -> None:
    (_listeners.add if listens else _listeners.discard)(listener)
    if _listeners and not _handles:
        _handles.append(torch.nn.modules.module.register_module_forward_pre_hook(_before_forward))
    while _handles and not _listeners:
        _handles.pop().remove()


def _before_forward(module: Module, arguments: tuple[Any, ...]) -> None:
    if is_being_compiled() or not torch.is_grad_enabled() or torch.jit.is_tracing():
        return
    for listener in list(_listeners):
        listener._see(unwrapped(module), arguments, sys._getframe(1))


# ---- What a replay must not change -----------------------------------------------------------------------------------


@contextlib.contextmanager
def _same_random_numbers(model: Module) -> Iterator[None]:
    with contextlib.ExitStack() as undo:
        undo.enter_context(torch.random.fork_rng({each.device for each in model.parameters() if each.is_cuda}))
        undo.callback(random.setstate, random.getstate())
        if numpy := sys.modules.get("numpy"):
            undo.callback(numpy.random.set_state, numpy.random.get_state())
        yield


@contextlib.contextmanager
def _same_tensors_and_modes(model: Module) -> Iterator[None]:
    """The layers work on copies. A forward pass may also write parameters, as an embedding with max_norm does."""
    before = [(each, each.training, dict(each._buffers)) for each in model.modules()]
    values = [(each, each.data) for each in model.parameters()]
    try:
        for layer, _, buffers in before:
            layer._buffers.update({name: each.clone() for name, each in buffers.items() if each is not None})
        for parameter, data in values:
            parameter.data = data.clone()
        yield
    finally:
        for layer, is_training, buffers in before:
            layer.training = is_training
            layer._buffers.update(buffers)
        for parameter, data in values:
            parameter.data = data
