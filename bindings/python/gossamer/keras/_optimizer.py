"""An optimiser of Keras that averages the gradients first."""

from __future__ import annotations

import functools
import inspect
import itertools
import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Callable, NamedTuple, Optional, Union

import keras
import numpy

from .._checks.call_order import RollCall, settle, watch_own_calls
from .._checks.replicas import checksums_of, torch_checksums
from .._core.communicator import Comm
from .._core.config import with_defaults
from .._core.errors import refuse
from .._core.groups import Group
from .._core.states import StateDict
from .._training import migrate
from .._training.means import Means, Review, form_of
from .._training.rules import expect_keys_of_gradients
from .._training.tensors import Tensors
from ._loss_scale import scaled_on_demand

# Gradients come to the library in host memory.
DEFAULTS = {"nonfinite": "spread", "device": "host"}
_EVERY_EAGER_STEPS = 10  # PyTorch computes checksums by many small operations, so not in every step
_CURE = "begin with callbacks=[gossamer.keras.SameStart()], and give all ranks the same learning rate"

_numbers = itertools.count(1)  # of the optimisers that this process has connected


def average(optimizer: Any, config: str = "", group: Group = None) -> Any:
    """Returns the same optimiser, which now averages the gradients over all ranks before it clips and applies them.
    All ranks call this together. Under the policy mixed_float16 the result is a LossScaleOptimizer around the
    optimiser, unless that is built already (docs/keras.md).

    optimizer: an optimiser of Keras, or its name.
    config: the configuration, such as "codec=int8" (docs/configuration.md). The default here is nonfinite=spread.
    group: the ranks that average with each other, as for `gossamer.Comm`. None: all ranks.
    """
    expect_keys_of_gradients(config)
    result = averaged(optimizer, lambda _: roll_call_on(Comm(with_defaults(config, **DEFAULTS), group)))
    state_of(result)._connected()
    return result


def averaged(optimizer: Any, connect: Callable[[State], RollCall]) -> Any:
    """`average` without sending anything. connect: makes the communicator when it is first needed."""
    if not isinstance(optimizer, keras.optimizers.Optimizer):
        optimizer = keras.optimizers.get(optimizer)
    if is_averaged(optimizer) or is_averaged(getattr(optimizer, "inner_optimizer", None)):
        refuse("the optimiser averages already, and would do so twice")
    scales = isinstance(optimizer, keras.optimizers.LossScaleOptimizer)
    if keras.config.dtype_policy().name == "mixed_float16" and not scales and not optimizer.built:
        optimizer = scaled_on_demand(optimizer)
    state = State(connect, optimizer)
    optimizer.apply, optimizer.stateless_apply = state._apply, state._stateless_apply
    return optimizer


def roll_call_on(comm: Comm) -> RollCall:
    watch_own_calls(comm)
    return RollCall(comm, owner=f"averaging optimiser number {next(_numbers)}")


def is_averaged(optimizer: Any) -> bool:
    return isinstance(getattr(getattr(optimizer, "apply", None), "__self__", None), State)


def state_of(optimizer: Any) -> State:
    """Returns the `State` of an optimiser that `average` has returned."""
    if is_averaged(getattr(optimizer, "inner_optimizer", None)):
        _refuse_inner()
    if not is_averaged(optimizer):
        refuse(
            "the model's optimiser averages nothing: compile with gossamer.keras.average(optimizer), or after "
            "load_model call gossamer.keras.average(model.optimizer)"
        )
    return optimizer.apply.__self__


def optimizers_of(model: Any) -> dict[str, Any]:
    """By attribute. A model with a `train_step` of its own may have several, also in a list or a dictionary."""
    found = {}
    for name, value in sorted(vars(model).items()):
        if name.startswith("_self_"):  # TensorFlow lists all attributes there once more.
            continue
        if isinstance(value, (Mapping, list, tuple)):
            items = value.items() if isinstance(value, Mapping) else enumerate(value)
            found.update({f"{name}[{key!r}]": each for key, each in items})
        else:
            found[name] = value
    return {name: each for name, each in found.items() if isinstance(each, keras.optimizers.Optimizer)}


def states_of(model: Any) -> list[State]:
    """Of the model's optimisers that average. Refuses a model that has none."""
    found = dict.fromkeys(each for each in optimizers_of(model).values() if is_averaged(each))
    return [state_of(optimizer) for optimizer in found or [model.optimizer]]


class _Call(NamedTuple):
    """The averaging for one list of variables."""

    means: Means
    review: Review
    variables: Sequence[Any]  # kept, so that their ids stay theirs
    steps: Iterator[int]  # counts them under PyTorch


class State(Tensors):
    """The communicator of an optimiser, `comm`, and its codec state. `state_of` returns this object."""

    def __init__(self, comm: Union[Comm, Callable[[State], RollCall]], optimizer: Any) -> None:
        self._connect = (lambda _: roll_call_on(comm)) if isinstance(comm, Comm) else comm
        self._roll_call: Optional[RollCall] = None
        self._tensors, self._loaded = {}, {}  # as Tensors.__init__, which needs the communicator at once
        self._optimizer = optimizer
        self._plain_apply, self._plain_stateless_apply = optimizer.apply, optimizer.stateless_apply
        self._is_applying = False  # `stateless_apply` calls `apply`, but that of a LossScaleOptimizer does not
        self._calls: dict[Any, _Call] = {}  # by the variables and their types
        self._compares_weights = True
        self._mean_of: Any = _untraced(self._traced_mean_of)

    @property
    def comm(self) -> Comm:  # type: ignore[override]
        """The optimiser's communicator, for its rank and size, and for collectives of your own."""
        return self._connected().comm

    def load_state_dict(self, state: StateDict) -> None:
        """Restores what `state_dict` has returned, for the same model."""
        super().load_state_dict(migrate.of_keras_optimizer(state))

    def close(self) -> None:
        """Closes the communicator, after the last step."""
        if self._roll_call is not None:
            super().close()

    def _connected(self) -> RollCall:
        if self._roll_call is None:
            self._roll_call = self._connect(self)
        return self._roll_call

    def _compare_weights(self, compares: bool) -> None:
        """Also in steps that are compiled already."""
        self._compares_weights = compares
        for call in self._calls.values():
            call.review.compares_weights = compares

    def _apply(self, grads: Sequence[Any], trainable_variables: Optional[Sequence[Any]] = None) -> Any:
        if not self._is_applying:
            variables = self._optimizer._trainable_variables if trainable_variables is None else trainable_variables
            grads = self._mean_of(list(grads), list(variables), list(variables))
        return self._plain_apply(grads, trainable_variables)

    def _stateless_apply(self, optimizer_variables: Any, grads: Sequence[Any], trainable_variables: Any) -> Any:
        variables = list(self._optimizer._trainable_variables)
        if len(variables) == len(trainable_variables):  # else Keras refuses
            grads = self._mean_of(list(grads), variables, list(trainable_variables))
        self._is_applying = True
        try:
            return self._plain_stateless_apply(optimizer_variables, grads, trainable_variables)
        finally:
            self._is_applying = False

    def _traced_mean_of(self, gradients: list[Any], variables: list[Any], values: list[Any]) -> list[Any]:
        """The "gradient" of a variable with overwrite_with_gradient is its next value: under float8 a maximum of the
        batch, or a scale that grows with it. Keras accumulates these by their maximum, and so do the ranks."""
        if len(gradients) != len(variables):
            refuse(f"the optimiser gets {len(gradients)} gradients for {len(variables)} variables")
        present = [i for i, variable in enumerate(variables) if math.prod(variable.shape) > 0]
        if all(gradients[i] is None for i in present):
            return gradients  # for Keras to refuse
        arrays = {i: _dense(gradients[i], variables[i]) for i in present}
        maxima = [i for i in present if getattr(variables[i], "overwrite_with_gradient", False)]
        summed = [i for i in present if i not in maxima]
        key = tuple((id(variables[i]), form_of(arrays[i])[0].dtype) for i in present)
        if key not in self._calls:
            self._calls[key] = self._register([variables[i] for i in present], list(arrays.values()))
        call = self._calls[key]
        if keras.backend.backend() == "torch":
            parts = [_eager_checksums_of([values[i] for i in present], next(call.steps))]
        else:
            parts = [_checksums_of(values[i]) for i in present]
        report = keras.ops.concatenate(parts + [_flat(arrays[i]) for i in maxima])
        *means, report = _call(call.means, [*(arrays[i] for i in summed), report])
        for i, mean in zip(summed, means):
            gradients[i] = mean
        end = 2 * len(present)
        for i in maxima:
            begin, end = end, end + math.prod(variables[i].shape)
            if gradients[i] is not None:
                gradients[i] = keras.ops.cast(keras.ops.reshape(report[begin:end], arrays[i].shape), arrays[i].dtype)
        return gradients

    def _register(self, variables: Sequence[Any], arrays: Sequence[Any]) -> _Call:
        """Tensors are named by number, since the paths of variables count the layers that a process has made."""
        for caller in _callers():
            if getattr(caller, "inner_optimizer", None) is self._optimizer:
                _refuse_inner()
            if isinstance(caller, keras.Model):
                expect_no_ddp(caller)
        number, roll_call = len(self._calls), self._connected()
        forms = {f"gradient {i} of call {number}": form_of(array) for i, array in enumerate(arrays)}
        described = [f"variable {i} of {form.shape} {form.dtype}" for i, (form, _) in enumerate(forms.values())]
        settle()
        cure = "train the same layers on all ranks"
        roll_call.expect_same("the optimiser's first step for a list of variables", described, cure)
        for name, variable in zip(list(forms), variables):
            if getattr(variable, "overwrite_with_gradient", False):
                del forms[name]
                migrate.drop_keras_maximum(self._loaded, name)
        names = [getattr(variable, "path", variable.name) for variable in variables]
        call = "the optimiser's step" + (f" for its list of variables number {number + 1}" if number else "")
        review = Review(roll_call, call, names, _CURE)
        review.compares_weights = self._compares_weights
        means = Means(self.comm, self._tensors_for(forms), review)
        has_later_calls = any(name.endswith(f"call {number + 1}") for name in self._loaded)
        if not has_later_calls:  # then the rest of a checkpoint belongs to another model
            self._expect_all_loaded()
        return _Call(means, review, variables, itertools.count())


def _untraced(function: Callable[..., Any]) -> Any:
    """Keeps the backend's compiler of Python away from code that talks to other ranks."""
    if keras.backend.backend() == "torch":
        import torch

        return torch.compiler.disable(function)
    if keras.backend.backend() == "tensorflow":
        import tensorflow as tf

        return tf.autograph.experimental.do_not_convert(function)
    return function


def _dense(gradient: Any, variable: Any) -> Any:
    """A missing gradient is zeros, since other ranks may have one."""
    if gradient is None:
        return keras.ops.zeros(tuple(variable.shape), keras.backend.standardize_dtype(variable.dtype))
    is_of_torch = keras.backend.backend() == "torch" and keras.ops.is_tensor(gradient)
    if is_of_torch and not gradient.is_sparse and gradient.shape == tuple(variable.shape):
        return gradient  # No compiler removes the operations below, which take longer than a small gradient's exchange.
    return keras.ops.reshape(keras.ops.convert_to_tensor(gradient, sparse=False), tuple(variable.shape))


def _flat(array: Any) -> Any:
    return keras.ops.cast(keras.ops.ravel(array), "float32")


def _checksums_of(value: Any) -> Any:
    weights = keras.ops.cast(keras.ops.stop_gradient(keras.ops.convert_to_tensor(value)), "float32")
    return keras.ops.stack(checksums_of(weights, keras.ops, functools.partial(keras.ops.arange, dtype="float32")))


def _eager_checksums_of(values: Sequence[Any], step: int) -> Any:
    """Under PyTorch. They are zeros in the steps that compare no weights."""
    checksums = numpy.zeros(2 * len(values), "float32")
    if step % _EVERY_EAGER_STEPS == 0:
        checksums[:] = torch_checksums([keras.ops.convert_to_tensor(each) for each in values])
    return keras.ops.convert_to_tensor(checksums)


def _call(means: Means, arrays: Sequence[Any]) -> list[Any]:
    backend = keras.backend.backend()
    if backend == "jax":
        from .._training import jax_call as _jax_call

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
