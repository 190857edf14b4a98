"""An optimiser of Keras that averages the gradients first."""

from __future__ import annotations

import ctypes
import inspect
import math
from collections.abc import Iterator, Sequence
from typing import Any, Optional

import keras

from .._communicator import Comm
from .._errors import refuse
from .._groups import Group, with_defaults
from .._means import Means, form_of
from .._tensors import Tensors

DEFAULTS = {"nonfinite": "spread", "timeout": "600"}  # ranks compile, validate and save in their own time
#: By how much weights may differ between ranks, relative to the largest: more than processors round differently.
TOLERANCE = 1e-3


def average(optimizer: Any, config: str = "", group: Group = None) -> Any:
    """The same optimiser, which averages the gradients over all ranks before it checks, clips and applies them. Under
    the policy mixed_float16 an optimiser that is not built is wrapped in a LossScaleOptimizer, as by `compile`.

    config, group: as for `gossamer.Comm`. All ranks call this together. Saved models have the plain optimiser: after
    `load_model` call `average(model.optimizer)`.
    """
    if not isinstance(optimizer, keras.optimizers.Optimizer):
        optimizer = keras.optimizers.get(optimizer)
    if is_averaged(optimizer) or is_averaged(getattr(optimizer, "inner_optimizer", None)):
        refuse("the optimiser averages already, and would do so twice")
    scales = isinstance(optimizer, keras.optimizers.LossScaleOptimizer)
    if keras.config.dtype_policy().name == "mixed_float16" and not scales and not optimizer.built:
        optimizer = keras.optimizers.LossScaleOptimizer(optimizer)
    state = State(Comm(with_defaults(config, **DEFAULTS), group), optimizer)
    optimizer.apply, optimizer.stateless_apply = state._apply, state._stateless_apply
    return optimizer


def is_averaged(optimizer: Any) -> bool:
    return isinstance(getattr(getattr(optimizer, "apply", None), "__self__", None), State)


def state_of(optimizer: Any) -> State:
    """Of an optimiser that `average` has returned."""
    if is_averaged(getattr(optimizer, "inner_optimizer", None)):
        _refuse_inner()
    if not is_averaged(optimizer):
        refuse(
            "the model's optimiser averages nothing: compile with gossamer.keras.average(optimizer), or after "
            "load_model call gossamer.keras.average(model.optimizer)"
        )
    return optimizer.apply.__self__


def states_of(model: Any) -> list[State]:
    """Of `model.optimizer`, or of the several optimisers of a model with a `train_step` of its own."""
    averaged = [value for _, value in sorted(vars(model).items()) if is_averaged(value)]
    return [state_of(optimizer) for optimizer in averaged or [model.optimizer]]


class State(Tensors):
    """The communicator of an optimiser, `comm`, and what its codecs remember."""

    def __init__(self, comm: Comm, optimizer: Any) -> None:
        super().__init__(comm)
        self._optimizer = optimizer
        self._plain_apply, self._plain_stateless_apply = optimizer.apply, optimizer.stateless_apply
        self._is_applying = False  # `stateless_apply` calls `apply`, but that of a LossScaleOptimizer does not
        self._means: dict[Any, Means] = {}  # by the variables of a call
        self._tolerance = ctypes.c_float(TOLERANCE)
        self._mean_of: Any = self._traced_mean_of
        if keras.backend.backend() == "torch":
            import torch

            self._mean_of = torch.compiler.disable(self._traced_mean_of)

    def _apply(self, grads: Sequence[Any], trainable_variables: Optional[Sequence[Any]] = None) -> Any:
        if not self._is_applying:
            variables = self._optimizer._trainable_variables if trainable_variables is None else trainable_variables
            grads = self._mean_of(list(grads), list(variables), [id(variable) for variable in variables])
        return self._plain_apply(grads, trainable_variables)

    def _stateless_apply(self, optimizer_variables: Any, grads: Sequence[Any], trainable_variables: Any) -> Any:
        grads = self._mean_of(list(grads), list(trainable_variables), range(len(trainable_variables)))
        self._is_applying = True
        try:
            return self._plain_stateless_apply(optimizer_variables, grads, trainable_variables)
        finally:
            self._is_applying = False

    def _traced_mean_of(self, gradients: list[Any], variables: list[Any], identities: Sequence[int]) -> list[Any]:
        if len(gradients) != len(variables):
            refuse(f"the optimiser gets {len(gradients)} gradients for {len(variables)} variables")
        present = [i for i, variable in enumerate(variables) if math.prod(variable.shape) > 0]
        if all(gradients[i] is None for i in present):
            return gradients  # for Keras to refuse
        arrays = [_dense(gradients[i], variables[i]) for i in present]
        arrays.append(_sample_of([variables[i] for i in present]))
        key = tuple(identities[i] for i in present)
        if key not in self._means:
            self._means[key] = self._register(arrays)
        for i, mean in zip(present, _call(self._means[key], arrays)):
            gradients[i] = mean
        return gradients

    def _register(self, arrays: Sequence[Any]) -> Means:
        """Tensors are named by number, since the paths of variables count the layers that a process has made."""
        for caller in _callers():
            if getattr(caller, "inner_optimizer", None) is self._optimizer:
                _refuse_inner()
            if isinstance(caller, keras.Model):
                expect_no_ddp(caller)
        names = [f"gradient {i}" for i in range(len(arrays) - 1)] + ["sample of the weights"]
        forms = {f"{name} of call {len(self._means)}": form_of(array) for name, array in zip(names, arrays)}
        forms[list(forms)[-1]] = form_of(arrays[-1], "identity")
        means = Means(self.comm, self._tensors_for(forms), self._tolerance)
        has_later_calls = any(name.endswith(f"call {len(self._means) + 1}") for name in self._loaded)
        if not has_later_calls:  # then the rest of a checkpoint belongs to another model
            self._expect_all_loaded()
        return means


def _dense(gradient: Any, variable: Any) -> Any:
    """A missing gradient is zeros, since other ranks may have one."""
    if gradient is None:
        return keras.ops.zeros(tuple(variable.shape), keras.backend.standardize_dtype(variable.dtype))
    return keras.ops.reshape(keras.ops.convert_to_tensor(gradient, sparse=False), tuple(variable.shape))


def _sample_of(variables: Sequence[Any]) -> Any:
    """The first element of each variable: ranks compare these to notice different models."""
    firsts = [keras.ops.convert_to_tensor(variable)[(0,) * len(variable.shape)] for variable in variables]
    return keras.ops.stack([keras.ops.cast(first, "float32") for first in firsts])


def _call(means: Means, arrays: Sequence[Any]) -> list[Any]:
    backend = keras.backend.backend()
    if backend == "jax":
        from .. import _jax_call

        return _jax_call.call(means, arrays)
    if backend == "tensorflow":
        from . import _tensorflow_call

        return _tensorflow_call.call(means, arrays)
    if backend != "torch":
        refuse(f"the backend of Keras is {backend}: tensorflow, jax and torch are known")
    return means.in_place([array.detach().clone().contiguous() for array in arrays])


def _callers() -> Iterator[Any]:
    """The `self` of every method on the stack. An optimiser has no other way to its model or LossScaleOptimizer."""
    frame = inspect.currentframe()
    while frame is not None:
        if "self" in frame.f_code.co_varnames + frame.f_code.co_cellvars:
            yield frame.f_locals.get("self")
        frame = frame.f_back


def expect_no_ddp(model: Any) -> None:
    if getattr(model, "ddp_model", None) is not None:
        refuse(
            "Keras averages by DistributedDataParallel, since torch.distributed is initialised, and the gradients "
            "would travel twice: leave out init_process_group"
        )


def _refuse_inner() -> None:
    refuse(
        "the optimiser is inside a LossScaleOptimizer, which skips it on a rank whose gradients overflow, while the "
        "others wait: pass average(keras.optimizers.LossScaleOptimizer(optimizer))"
    )
