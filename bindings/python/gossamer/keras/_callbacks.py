"""Callbacks by which the ranks of `fit` begin alike, and decide alike."""

from __future__ import annotations

import json
import math
import numbers
from collections.abc import Mapping, Sequence
from typing import Any, Optional

import keras
import numpy

from .._communicator import Comm
from .._errors import refuse
from ._optimizer import TOLERANCE, states_of


def allgather_json(comm: Comm, value: Any) -> list[Any]:
    return [json.loads(each) for each in comm.allgather(json.dumps(value).encode())]


def broadcast_variables(comm: Comm, variables: Sequence[Any], root: int) -> None:
    """In one broadcast. Refuses variables whose shapes or types differ between the ranks."""
    values = [numpy.asarray(keras.ops.convert_to_numpy(variable)) for variable in variables]
    forms = allgather_json(comm, [f"{value.shape} of {value.dtype}" for value in values])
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
        counts = allgather_json(comm, params.get(key))
        if len(set(counts) - {None}) > 1:
            refuse(
                f"the ranks would make {counts} {words}, and wait for each other: give them equally many samples, or "
                "fit the same steps_per_epoch and epochs"
            )


class SameStart(keras.callbacks.Callback):
    """All ranks begin with the weights of rank `root`, and with its optimiser's. Refuses a `fit` that would average
    nothing, or whose ranks would make different numbers of steps."""

    def __init__(self, root: int = 0) -> None:
        super().__init__()
        self._root = root

    def on_train_begin(self, logs: Any = None) -> None:
        self._states = states_of(self.model)
        self._comm = self._states[0].comm
        self._is_first_batch = True
        expect_same_steps(self._comm, self.params)
        # Under TensorFlow the first batch builds a model that has no Input.
        self._is_unbuilt = any(allgather_json(self._comm, not self.model.built or not self.model.weights))
        if self._is_unbuilt:
            self._tolerate(math.inf)
        else:
            self._broadcast()

    def on_epoch_begin(self, epoch: int, logs: Any = None) -> None:
        if self._is_first_batch and len(set(epochs := allgather_json(self._comm, epoch))) > 1:
            refuse(f"the ranks begin with the epochs {epochs}: give all the same initial_epoch")

    def on_train_batch_end(self, batch: int, logs: Any = None) -> None:
        if not self._is_first_batch:
            return
        self._is_first_batch = False
        if not any(state._means for state in self._states) and self.model.trainable_weights:
            refuse(
                "the step has averaged nothing. If the model was trained before average() was called, compile it "
                "again; a train_step of your own must call the optimiser's apply or stateless_apply"
            )
        if self._is_unbuilt:
            self._broadcast()
            self._tolerate(TOLERANCE)

    def _tolerate(self, difference: float) -> None:
        for state in self._states:
            state._tolerance.value = difference

    def _broadcast(self) -> None:
        model = self.model
        variables = list(model.weights)
        for optimizer in (state._optimizer for state in self._states):
            is_built_somewhere = any(allgather_json(self._comm, optimizer.built))  # by a checkpoint
            if is_built_somewhere and not optimizer.built and optimizer is model.optimizer:
                optimizer.build(model.trainable_variables)
            variables += optimizer.variables
        broadcast_variables(self._comm, variables, self._root)


class MeanMetrics(keras.callbacks.Callback):
    """Replaces the numbers of an epoch by their means over the ranks that have them. Put it before callbacks that
    decide by them, such as EarlyStopping. comm: None for that of the model's optimiser."""

    def __init__(self, comm: Optional[Comm] = None) -> None:
        super().__init__()
        self._comm = comm

    def on_epoch_end(self, epoch: int, logs: Optional[dict[str, Any]] = None) -> None:
        logs = {} if logs is None else logs
        mine = {name: float(value) for name, value in logs.items() if isinstance(value, numbers.Real)}
        everybodys = allgather_json(self._comm or states_of(self.model)[0].comm, mine)
        for name in dict.fromkeys(name for each in everybodys for name in each):
            values = [each[name] for each in everybodys if name in each]
            logs[name] = sum(values) / len(values)
