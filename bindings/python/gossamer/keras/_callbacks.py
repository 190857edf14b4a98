"""Callbacks by which the ranks of `fit` begin alike, and decide alike."""

from __future__ import annotations

import numbers
import socket
import sys
import traceback
from collections.abc import Mapping, Sequence
from typing import Any, Callable, Optional

import keras
import numpy

from .._checks.call_order import answer_all
from .._checks.replicas import checksums_of, difference, gather_json
from .._core.communicator import Comm
from .._core.errors import refuse
from .._core.news import tell_of_checkpoint
from ._optimizer import State, is_averaged, optimizers_of, states_of


def broadcast_variables(comm: Comm, variables: Sequence[Any], root: int) -> None:
    """In one broadcast. Refuses variables whose shapes or types differ between the ranks."""
    values = [numpy.asarray(keras.ops.convert_to_numpy(variable)) for variable in variables]
    forms = gather_json(comm, [f"{value.shape} of {value.dtype}" for value in values])
    for rank, theirs in enumerate(forms):
        if len(theirs) != len(forms[0]):
            refuse(f"the model has {len(theirs)} variables on rank {rank}, and {len(forms[0])} on rank 0")
        for variable, form, first in zip(variables, theirs, forms[0]):
            if form != first:
                refuse(f"'{variable.path}' has {form} on rank {rank}, and {first} on rank 0")
    packed = comm.broadcast(bytearray().join(value.tobytes() for value in values), root)
    offset = 0
    for variable, value in zip(variables, values):
        variable.assign(numpy.frombuffer(packed, value.dtype, value.size, offset).reshape(value.shape).copy())
        offset += value.nbytes


def expect_same_steps(comm: Comm, params: Mapping[str, Any]) -> None:
    """params: of a callback. Keras does not know the steps of all kinds of data."""
    for key, words in (("steps", "steps in an epoch"), ("epochs", "epochs")):
        counts = gather_json(comm, params.get(key))
        if len(set(counts) - {None}) > 1:
            refuse(
                f"the ranks would make {counts} {words}, and wait for each other: give them equally many samples, or "
                "fit the same steps_per_epoch and epochs"
            )


class _Last(keras.callbacks.Callback):
    """Makes a call at the end of `fit`, after the program's callbacks."""

    def __init__(self, call: Callable[[], None]) -> None:
        super().__init__()
        self.call = call

    def on_train_end(self, logs: Any = None) -> None:
        self.call()


def call_after_all_callbacks(callback: keras.callbacks.Callback, call: Callable[[], None]) -> None:
    """For `on_train_begin`. Later callbacks may change the weights when `fit` ends, as EarlyStopping does. Keras tells
    no callback of its list, but that list is the caller."""
    for frame, _ in traceback.walk_stack(sys._getframe()):
        caller = frame.f_locals.get("self")
        if isinstance(caller, keras.callbacks.CallbackList) and callback in caller.callbacks:
            if not any(isinstance(each, _Last) and each.call == call for each in caller.callbacks):
                caller.callbacks.append(_Last(call))
            return


def _announce(states: Sequence[State], call: str) -> None:
    """Fails at once, on all ranks, if another rank is in a step instead."""
    answer_all([state._connected() for state in states], call)


class SameStart(keras.callbacks.Callback):
    """All ranks begin `fit` with the weights and the optimiser's state of rank `root`.

    The callback also refuses a `fit` with an optimiser that averages nothing, or whose ranks make different numbers of
    steps or epochs. If other callbacks leave the ranks with different weights, all end with those of rank `root`.
    """

    def __init__(self, root: int = 0) -> None:
        super().__init__()
        self._root = root

    def on_train_begin(self, logs: Any = None) -> None:
        self._states = states_of(self.model)
        self._comm = self._states[0].comm
        self._is_first_batch = True
        optimizers = optimizers_of(self.model)
        # A LossScaleOptimizer's inner optimiser may be an attribute of the model, too.
        inner = [getattr(state._optimizer, "inner_optimizer", None) for state in self._states]
        self._plain = {name: each for name, each in optimizers.items() if not is_averaged(each) and each not in inner}
        self._plain_steps = {name: _steps_of(each) for name, each in self._plain.items()}
        _announce(self._states, "the beginning of fit")
        expect_same_steps(self._comm, self.params)
        call_after_all_callbacks(self, self._end_alike)
        # Under TensorFlow the first batch builds a model that has no Input.
        self._is_unbuilt = any(gather_json(self._comm, not self.model.built or not self.model.weights))
        if self._is_unbuilt:
            self._compare_weights(False)
        else:
            self._broadcast()
            self._tell_if_resumed()

    def on_epoch_begin(self, epoch: int, logs: Any = None) -> None:
        if self._is_first_batch and len(set(epochs := gather_json(self._comm, epoch))) > 1:
            refuse(f"the ranks begin with the epochs {epochs}: give all the same initial_epoch")

    def on_train_batch_end(self, batch: int, logs: Any = None) -> None:
        if not self._is_first_batch:
            return
        self._is_first_batch = False
        if not any(state._calls for state in self._states) and self.model.trainable_weights:
            refuse(
                "the step has averaged nothing. If the model was trained before average() was called, compile it "
                "again; a train_step of your own must call the optimiser's apply or stateless_apply"
            )
        if self._is_unbuilt:
            self._broadcast()
            self._compare_weights(True)

    def on_epoch_end(self, epoch: int, logs: Any = None) -> None:
        for name, optimizer in self._plain.items():
            if self._plain_steps.pop(name, None) not in (None, _steps_of(optimizer)) and self._comm.size > 1:
                refuse(
                    f"the model's optimiser '{name}' averages nothing, so each rank trains its variables alone: pass "
                    "it through gossamer.keras.average or hvd.DistributedOptimizer, too"
                )

    def on_train_end(self, logs: Any = None) -> None:
        _announce(self._states, "the end of fit")

    def _end_alike(self) -> None:
        if not self._comm._handle:  # A callback has closed the state.
            return
        weights = [each for each in self.model.trainable_weights if 0 not in each.shape]
        arrays = [numpy.asarray(keras.ops.convert_to_numpy(each), "float32") for each in weights]
        mine = [float(each) for array in arrays for each in checksums_of(array, numpy, numpy.arange)]
        if difference([each.path for each in weights], gather_json(self._comm, mine)):
            broadcast_variables(self._comm, self.model.weights, self._root)

    def _tell_if_resumed(self) -> None:
        """An optimiser that has made steps, but has not averaged in this process, comes from a checkpoint."""
        state = self._states[0]
        mine = [0 if state._calls else _steps_of(state._optimizer), socket.gethostname()]
        steps, host = gather_json(self._comm, mine)[self._root]
        if steps > 0:
            tell_of_checkpoint(self._comm, steps, self._root, host)

    def _compare_weights(self, compares: bool) -> None:
        for state in self._states:
            state._compare_weights(compares)

    def _broadcast(self) -> None:
        model = self.model
        variables = list(model.weights)
        for optimizer in (state._optimizer for state in self._states):
            is_built_somewhere = any(gather_json(self._comm, optimizer.built))  # by a checkpoint
            if is_built_somewhere and not optimizer.built and optimizer is model.optimizer:
                optimizer.build(model.trainable_variables)
            variables += optimizer.variables
        broadcast_variables(self._comm, variables, self._root)


def _steps_of(optimizer: Any) -> int:
    return int(keras.ops.convert_to_numpy(optimizer.iterations))


class MeanMetrics(keras.callbacks.Callback):
    """Replaces each metric of an epoch by its mean over the ranks that have it. Put this callback before those that
    decide by metrics, such as EarlyStopping and ReduceLROnPlateau, so that all ranks decide alike.

    comm: the communicator to use. None: that of the model's optimiser.
    """

    def __init__(self, comm: Optional[Comm] = None) -> None:
        super().__init__()
        self._comm = comm

    def on_epoch_end(self, epoch: int, logs: Optional[dict[str, Any]] = None) -> None:
        logs = {} if logs is None else logs
        mine = {name: float(value) for name, value in logs.items() if isinstance(value, numbers.Real)}
        everybodys = self._gather(mine)
        for name in dict.fromkeys(name for each in everybodys for name in each):
            values = [each[name] for each in everybodys if name in each]
            logs[name] = sum(values) / len(values)

    def _gather(self, mine: dict[str, float]) -> list[dict[str, float]]:
        if self._comm is not None:
            return gather_json(self._comm, mine)
        states = states_of(self.model)
        _announce(states, "the mean of the metrics, at the end of an epoch")
        return gather_json(states[0].comm, mine)
