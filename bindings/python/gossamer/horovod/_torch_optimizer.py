"""Horovod's DistributedOptimizer, as hooks on the program's own optimiser."""

from __future__ import annotations

import collections
import contextlib
import sys
import traceback
import warnings
import weakref
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, Optional

import torch

from .._arrays import View
from .._buckets import real_form
from .._communicator import Comm, Tensor
from .._errors import refuse
from .._requests import Request
from .._same import bytes_of, ranks_that_differ
from .._small import reduce_together
from .._tensors import SMALL, Tensors
from .._vectors import real
from ._job import TIMEOUT, Average, ProcessSet, Sum, codec_of, global_process_set

_instances: weakref.WeakSet[_Gradients] = weakref.WeakSet()


class _Sent(NamedTuple):
    request: Request
    dense: torch.Tensor  # gets the result
    gradient: torch.Tensor
    version: int  # of `gradient`, which PyTorch raises when the program writes to it


class _Gradients(Tensors):
    """Averages an optimiser's gradients: large ones as soon as backward() has made them, the others before step()."""

    def __init__(self, optimizer: Any, comm: Comm, names: dict[Any, str], passes: int, op: str) -> None:
        super().__init__(comm)
        self._optimizer = weakref.proxy(optimizer)  # so that the hooks end with the optimiser
        self._names = names
        self._passes = passes
        self._op = op
        self._large: dict[Any, Tensor] = {}
        self._passes_made: collections.Counter[Any] = collections.Counter()  # by parameter
        self._sent: dict[Any, _Sent] = {}
        self._is_synchronized = False
        self._skips = False
        self._has_compared = False
        self._register_parameters()
        _instances.add(self)

    def synchronize(self) -> None:
        """A parameter without a gradient counts as zeros, since other ranks may have one."""
        parameters = self._register_parameters()
        for parameter in parameters:
            if parameter.grad is None and parameter not in self._sent:
                parameter.grad = torch.zeros_like(parameter)
            if parameter in self._large and parameter not in self._sent:
                self._send(parameter)
        sent, self._sent = self._sent, {}
        self._passes_made.clear()
        small = {parameter: _dense(parameter.grad) for parameter in parameters if parameter not in self._large}
        reduce_together(self.comm, [real(dense) for dense in small.values()], self._op)
        for each in sent.values():
            each.request.wait()
        for parameter, each in sent.items():
            if parameter.grad is not each.gradient or each.gradient._version != each.version:
                refuse(
                    f"the gradient of '{self._names[parameter]}' was changed while it was averaged: after backward() "
                    "call optimizer.synchronize(), before you clip, unscale or zero gradients"
                )
        for parameter, dense in (*small.items(), *((parameter, each.dense) for parameter, each in sent.items())):
            self._store_result(parameter, dense)
        self._is_synchronized = True

    @contextlib.contextmanager
    def skip_synchronize(self) -> Iterator[None]:
        self._skips = True
        try:
            yield
        finally:
            self._skips = False

    def set_backward_passes_per_step(self, passes: int) -> None:
        self._passes = passes

    def before_step(self, optimizer: Any, arguments: tuple[Any, ...], named: dict[str, Any]) -> Any:
        if _is_in_own_step(optimizer):
            return None
        closure = arguments[1] if len(arguments) > 1 else named.get("closure")
        if closure is None:
            return self._prepare_step()

        def averaged() -> Any:
            loss = closure()
            self._prepare_step()
            return loss

        return arguments[:1], {**named, "closure": averaged}

    def _prepare_step(self) -> None:
        if self._is_synchronized and not self._skips:
            warnings.warn(
                "optimizer.step() called without optimizer.skip_synchronize() context after optimizer.synchronize(): "
                "the gradients are averaged twice",
                stacklevel=1,
            )
        if self._skips and (self._sent or not self._is_synchronized):
            refuse("skip_synchronize() is for a step after optimizer.synchronize(), which has not been called")
        if not self._skips:
            self.synchronize()
        self._is_synchronized = False
        if not self._has_compared:
            self._has_compared = True
            others = ranks_that_differ(self.comm, map(bytes_of, self._register_parameters()))
            if others:
                warnings.warn(
                    f"ranks {others} have other weights than rank 0, and averaged gradients never bring them together: "
                    "call hvd.broadcast_parameters(model.state_dict(), root_rank=0)",
                    stacklevel=1,
                )

    def _register_parameters(self) -> list[Any]:
        """Returns the trained parameters, and gives new ones tensors: a script may add or unfreeze some at any time."""
        held = [parameter for group in self._optimizer.param_groups for parameter in group["params"]]
        for parameter in held:
            self._names.setdefault(parameter, f"parameter {len(self._names)}")
        trained = [parameter for parameter in held if parameter.requires_grad]
        new = [parameter for parameter in trained if parameter.numel() >= SMALL and parameter not in self._large]
        forms = {self._names[parameter]: (View(0, *real_form(parameter)), None) for parameter in new}
        self._large.update(zip(new, self._tensors_for(forms)))
        for parameter in new:
            hook = parameter.register_post_accumulate_grad_hook(_weakly(self._on_gradient))
            weakref.finalize(self, hook.remove)
        return trained

    def _on_gradient(self, parameter: Any) -> None:
        if any(parameter in other._large for other in _instances if other is not self):
            return  # two optimisers would write to the gradient at once: each sends it before its own step
        if parameter in self._sent:
            raise AssertionError(
                f"'{self._names[parameter]}' has got more than backward_passes_per_step={self._passes} gradients "
                "before step(): raise that number, or call optimizer.synchronize() between the passes"
            )
        self._passes_made[parameter] += 1
        if self._passes_made[parameter] == self._passes:
            self._send(parameter)

    def _send(self, parameter: Any) -> None:
        dense = _dense(parameter.grad)
        request = self._large[parameter].iallreduce(real(dense), self._op)
        self._sent[parameter] = _Sent(request, dense, parameter.grad, parameter.grad._version)

    def _store_result(self, parameter: Any, dense: torch.Tensor) -> None:
        if parameter.grad.is_sparse:
            parameter.grad = dense.to_sparse(parameter.grad.sparse_dim())
        elif parameter.grad.data_ptr() != dense.data_ptr():
            parameter.grad.detach().copy_(dense)


def _is_in_own_step(optimizer: Any) -> bool:
    """For a hook: whether a subclass's step() has called that of its base, for which PyTorch calls hooks again."""
    caller = sys._getframe(2)
    frames = (frame for frame, _ in traceback.walk_stack(caller.f_back))
    return any(frame.f_code is caller.f_code and frame.f_locals.get("self") is optimizer for frame in frames)


def _dense(gradient: torch.Tensor) -> torch.Tensor:
    return gradient.detach().to_dense() if gradient.is_sparse else gradient.detach().contiguous()


def _weakly(method: Any) -> Any:
    """A hook that does not keep the method's object alive."""
    weak = weakref.WeakMethod(method)

    def hook(parameter: Any) -> None:
        if (alive := weak()) is not None:
            alive(parameter)

    return hook


def _names_of(optimizer: Any, named_parameters: Optional[Iterable[tuple[str, Any]]]) -> dict[Any, str]:
    if named_parameters is None:
        return {}
    named = list(named_parameters)
    if not all(isinstance(each, tuple) for each in named):
        refuse("named_parameters must be pairs of a name and a parameter, as model.named_parameters() gives them")
    twice = [name for name, count in collections.Counter(name for name, _ in named).items() if count > 1]
    if twice:
        refuse(f"named_parameters has these names more than once: {', '.join(twice)}")
    names = {parameter: name for name, parameter in named}
    nameless = sum(parameter not in names for group in optimizer.param_groups for parameter in group["params"])
    if nameless:
        refuse(f"named_parameters lacks {nameless} of the optimiser's parameters")
    return names


def DistributedOptimizer(
    optimizer: Any,
    named_parameters: Optional[Iterable[tuple[str, Any]]] = None,
    compression: Optional[str] = None,
    backward_passes_per_step: int = 1,
    op: str = Average,
    gradient_predivide_factor: float = 1.0,
    num_groups: int = 0,
    groups: Any = None,
    sparse_as_dense: bool = False,
    process_set: ProcessSet = global_process_set,
) -> Any:
    """The same optimiser, whose step() averages first. It gains synchronize(), skip_synchronize(), and `gossamer` with
    state_dict() and stats(). compression: Horovod's, or a codec: "int8". gradient_predivide_factor, num_groups,
    groups and sparse_as_dense are for Horovod's way of sending, and do nothing here."""
    if not hasattr(torch.Tensor, "register_post_accumulate_grad_hook"):
        refuse(f"DistributedOptimizer needs PyTorch 2.1 or later, and this is {torch.__version__}")
    if hasattr(optimizer, "gossamer"):
        refuse("the optimiser is distributed already, and would average twice")
    if isinstance(optimizer, torch.optim.LBFGS):
        refuse("LBFGS decides by each rank's own loss how often it needs gradients, so ranks would wait for each other")
    if op not in (Average, Sum) or backward_passes_per_step < 1:
        refuse(f"op is {op!r}, backward_passes_per_step {backward_passes_per_step}: Average or Sum, and 1 or more")
    names, codec = _names_of(optimizer, named_parameters), codec_of(compression)
    if process_set.included() is False:
        optimizer.synchronize, optimizer.skip_synchronize = lambda: None, contextlib.nullcontext
        return optimizer
    comm = Comm(f"{TIMEOUT} nonfinite=spread {f'codec={codec}' if codec else ''}", process_set.group())
    process_set._comms.append(comm)
    gradients = optimizer.gossamer = _Gradients(optimizer, comm, names, backward_passes_per_step, op)
    optimizer.register_step_pre_hook(gradients.before_step)
    optimizer.synchronize, optimizer.skip_synchronize = gradients.synchronize, gradients.skip_synchronize
    optimizer.set_backward_passes_per_step = gradients.set_backward_passes_per_step
    return optimizer
