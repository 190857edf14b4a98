"""Outer steps for `fit`."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Any, Optional

import keras
import numpy

from .._checks.replicas import checksum, gather_json
from .._core.communicator import Comm
from .._core.config import with_defaults
from .._core.groups import Group, or_alone
from .._core.news import tell_of_own_checkpoint
from .._core.states import StateDict, copy_of
from .._training.local_steps import LocalSteps
from .._training.outer_steps import outer_steps_for
from .._training.rules import Rule, has_period
from .._training.shared_moments import Found, SecondMoments
from .._training.tensors import Tensors
from .._training.weights import Weights
from ._callbacks import broadcast_variables, call_after_all_callbacks, expect_same_steps
from ._optimizer import expect_no_ddp, is_averaged


def _values_of(variable: Any) -> Any:
    return numpy.asarray(keras.ops.convert_to_numpy(variable))


def _checksum_of(variables: Sequence[Any]) -> int:
    return checksum(_values_of(each).tobytes() for each in variables)


def _is_finite(variable: Any) -> bool:
    return "float" not in variable.dtype or bool(numpy.isfinite(_values_of(variable)).all())


def _sides(shape: Sequence[int]) -> tuple[int, int]:
    """The weight as the matrix that is nearest to a square. Keras has the inputs first and the outputs last, and each
    may take several dimensions."""
    return max(((math.prod(shape[:cut]), math.prod(shape[cut:])) for cut in range(len(shape) + 1)), key=min)


class _Vector:
    """All trainable weights, as float32 or, if any weight has that type, as float64."""

    def __init__(self, comm: Comm, weights: _ModelWeights) -> None:
        self._weights = weights
        self._sizes = [math.prod(each.shape) for each in weights.trained()]
        dtype = "float64" if any(each.dtype == "float64" for each in weights.trained()) else "float32"
        self.values = numpy.zeros(sum(self._sizes), dtype)
        self.tensor = comm._packed_tensor("weights", [_sides(each.shape) for each in weights.trained()], dtype, None)

    def read(self) -> None:
        for variable, part in self._parts():
            values = _values_of(variable).reshape(-1)
            if variable.dtype == self.values.dtype:
                part[:] = values
            else:  # what a narrower weight lacks of the vector by rounding is no move, and must not feed the momentum
                rounded = part.astype(variable.dtype).astype(part.dtype)
                part[:] = values.astype(part.dtype) + (part - rounded)

    def write(self) -> None:
        for variable, part in self._parts():
            variable.assign(part.reshape(variable.shape).astype(variable.dtype).astype(part.dtype))

    read_due = read
    write_due = write

    def is_finite(self) -> bool:
        return bool(numpy.isfinite(self.values).all())

    def _parts(self) -> Iterator[tuple[Any, Any]]:
        return zip(self._weights.trained(), numpy.split(self.values, numpy.cumsum(self._sizes)[:-1]))


class _AdamMoments(SecondMoments):
    """Adam, AdamW, Nadam and Lamb call their second moments velocities."""

    def __init__(self, callback: keras.callbacks.Callback, weights: Sequence[Any]) -> None:
        self._callback = callback
        self._weights = weights

    def are_kept(self) -> bool:
        return hasattr(self._optimiser(), "beta_2") and hasattr(self._optimiser(), "epsilon")

    def sides(self) -> list[tuple[int, int]]:
        return [_sides(each.shape) for each in self._weights]

    def each(self, *, writes: bool) -> Iterator[Found]:
        optimiser = self._optimiser()
        if not (self.are_kept() and hasattr(optimiser, "_velocities")):
            return
        velocities = dict(zip(map(id, optimiser._trainable_variables), optimiser._velocities))
        correction = 1 - optimiser.beta_2 ** int(_values_of(optimiser.iterations))
        for number, weight in enumerate(self._weights):
            if (velocity := velocities.get(id(weight))) is not None:
                values = _values_of(velocity).astype("float64" if velocity.dtype == "float64" else "float32", "C")
                yield number, values.ctypes.data, values.dtype.name, values.size, correction
                if writes:
                    velocity.assign(values)

    def _optimiser(self) -> Any:
        optimiser = self._callback.model.optimizer
        return getattr(optimiser, "inner_optimizer", optimiser)


class _ModelWeights(Weights):
    """Keras has no hook on loading. But only batches train, so whatever changes the weights between them is a load."""

    def __init__(self, callback: keras.callbacks.Callback) -> None:
        self._callback = callback
        self._registered: list[Any] = []
        self._known = list(callback.model.weights)
        self._at_rest: Optional[int] = None  # the checksum after the last batch, if something else may come next
        self._is_loaded = False

    def trained(self) -> list[Any]:
        return self._callback.model.trainable_weights  # under JAX `model` fetches them from the training loop

    def rest(self) -> None:
        """After a batch that callbacks or the program may follow."""
        if self._at_rest is None:
            self._at_rest = self.checksum()

    def wake(self) -> bool:
        """Before the next batch, or an exchange. Returns whether the weights have changed since `rest`."""
        at_rest, self._at_rest = self._at_rest, None
        is_loaded = at_rest is not None and at_rest != self.checksum()
        self._is_loaded |= is_loaded
        return is_loaded

    def layout(self) -> dict[str, str]:
        return {f"{each.path} ({i})": f"{tuple(each.shape)} {each.dtype}" for i, each in enumerate(self.trained())}

    def register(self, comm: Comm) -> Sequence[_Vector]:
        self._registered, self._known = self.trained(), list(self._callback.model.weights)
        return [_Vector(comm, self)]

    def have_changed(self) -> bool:
        return list(map(id, self.trained())) != list(map(id, self._registered))

    def were_loaded(self, *, forgets: bool = True) -> bool:
        is_loaded = self._is_loaded
        if forgets:
            self._is_loaded = False
        return is_loaded

    def are_finite(self) -> bool:
        return all(map(_is_finite, self.trained()))

    def checksum(self) -> int:
        return _checksum_of(self.trained())

    def share(self, comm: Comm, root: int, *, trained: bool, takes: bool = True) -> None:
        averaged = set() if trained else set(map(id, self.trained())) & set(map(id, self._known))
        self._share(comm, [each for each in self._callback.model.weights if id(each) not in averaged], root, takes)

    def finish_flush(self, comm: Comm) -> None:
        self._share(comm, self._callback.model.non_trainable_weights, 0, takes=True)

    def clear_moments(self) -> None:
        for variable in self._callback.model.optimizer.variables:
            if not _is_finite(variable):
                variable.assign(keras.ops.zeros(variable.shape, variable.dtype))

    def second_moments(self) -> _AdamMoments:
        return _AdamMoments(self._callback, self._registered)

    def _share(self, comm: Comm, variables: Sequence[Any], root: int, takes: bool) -> None:
        """Only the variables that differ travel."""
        everybodys = gather_json(comm, [_checksum_of([each]) for each in variables])
        if len(set(map(len, everybodys))) == 1:  # otherwise the broadcast names the difference
            variables = [each for each, sums in zip(variables, zip(*everybodys)) if len(set(sums)) > 1]
        if any(each != everybodys[0] for each in everybodys):
            own = [] if takes else [_values_of(each).copy() for each in variables]
            broadcast_variables(comm, variables, root)
            for variable, values in zip(variables, own):
                variable.assign(values)


class _OuterState(Tensors):
    """A state that is loaded before `fit` waits until the model is known."""

    def __init__(self, comm: Comm) -> None:
        super().__init__(comm)
        self.steps: Optional[LocalSteps] = None
        self.waiting: list[StateDict] = []

    def state_dict(self) -> dict[str, Any]:
        if self.steps:
            return self.steps.state_dict()
        return {name: copy_of(each, self._room) for state in self.waiting[:1] for name, each in state.items()}

    def load_state_dict(self, state: StateDict) -> None:
        if self.steps:
            self.steps.load_state_dict(state)
            tell_of_own_checkpoint(self.comm, self.steps.steps)
        elif state:
            self.waiting.append(state)


class Outer(keras.callbacks.Callback):
    """A callback by which ranks train their own copies of the model, and periodically average their deltas.

    Compile the model with a plain optimiser (docs/outer_steps.md). All ranks begin with the weights of rank 0, and
    `fit` ends with the same weights on all ranks. Weights that are loaded between epochs or between calls of `fit`, and
    layers that are frozen or unfrozen, make the next exchange restart the outer optimiser. A rank whose weights have
    NaN gets the common model.

    Args:
        config: Settings as text, as for `gossamer.torch.Outer`.
        group: How the ranks find each other, as for `gossamer.Comm`.

    Attributes:
        state: Has `comm`, `stats()` and `close()`, and the same `state_dict()` and `load_state_dict()` as the callback.
    """

    def __init__(self, config: str = "", group: Group = None) -> None:
        super().__init__()
        if has_period(config):
            Rule.KERAS_WITH_PERIOD.refuse()
        completed = with_defaults(config, purpose="outer")
        self.state = _OuterState(Comm(completed, or_alone(group, completed)))
        self._weights: Optional[_ModelWeights] = None

    def on_train_begin(self, logs: Any = None) -> None:
        if is_averaged(self.model.optimizer):
            Rule.AVERAGING_KERAS.refuse()
        expect_no_ddp(self.model)
        expect_same_steps(self.state.comm, self.params)
        if self.state.comm.config_value("mixing") == "mean":
            call_after_all_callbacks(self, self._flush_if_ranks_differ)
        if self.state.steps is None and self.model.built:
            self._begin()

    def on_train_batch_begin(self, batch: int, logs: Any = None) -> None:
        self._wake()

    def on_train_batch_end(self, batch: int, logs: Any = None) -> None:
        if self.state.steps is None:  # under TensorFlow the first batch builds a model that has no Input
            self._begin()
            return
        for _ in range(self._model.steps_per_execution):
            self.state.steps.step()
        if self._model.stop_training or batch + 1 >= (self.params.get("steps") or math.inf):
            self._rest()

    def on_test_begin(self, logs: Any = None) -> None:
        self._rest()  # Keras does not know the number of steps for all kinds of data

    def on_epoch_end(self, epoch: int, logs: Any = None) -> None:
        self._rest()

    def on_train_end(self, logs: Any = None) -> None:
        self.flush()

    def flush(self) -> None:
        """Gives all ranks the same model: the mean of their trainable weights, as far as the codec carries it, and the
        other weights of rank 0. All ranks call it after the same batch. The end of `fit` calls it, too."""
        if self.state.steps is not None:
            self._wake()
            self.state.steps.flush()
            self._rest()

    def reset(self) -> None:
        """Declares that the program has overwritten the weights within an epoch, so that the next exchange restarts
        from them, without momentum."""
        if self.state.steps is not None:
            self.state.steps.reset()

    def state_dict(self) -> dict[str, Any]:
        """Returns the common model, its momentum and this rank's residuals. Each rank saves its own state and model."""
        return self.state.state_dict()

    def load_state_dict(self, state: StateDict) -> None:
        """Restores what `state_dict` has returned. Each rank loads its own model, too."""
        self.state.load_state_dict(state)

    def _begin(self) -> None:
        self._weights = _ModelWeights(self)
        steps = self.state.steps = outer_steps_for(self.state.comm, self._weights)
        if not self.state.waiting:
            steps.start()
        while self.state.waiting:
            self.state.load_state_dict(self.state.waiting.pop(0))
        self._rest()

    def _flush_if_ranks_differ(self) -> None:
        comm = self.state.comm  # which a callback may have closed
        if comm._handle and len(set(gather_json(comm, _checksum_of(self.model.weights)))) > 1:
            self.flush()

    def _rest(self) -> None:
        if self._weights is not None:
            self._weights.rest()

    def _wake(self) -> None:
        if self._weights is not None and self.state.steps is not None and self._weights.wake():
            self.state.steps.snapshot_weights()
