"""hvd.callbacks"""

from __future__ import annotations

import math
from typing import Any, Callable, NoReturn, Optional, Union

import keras

from .._checks.replicas import gather_json
from .._core.errors import refuse
from ..keras import MeanMetrics, SameStart
from ..keras._optimizer import is_averaged, optimizers_of
from ._job import global_process_set, rank, size
from ._missing import lacks


class BroadcastGlobalVariablesCallback(SameStart):
    """All ranks begin `fit` with the weights and the optimiser's state of `root_rank`. The model must have a
    DistributedOptimizer: see `gossamer.keras.SameStart`."""

    def __init__(self, root_rank: int, device: str = "") -> None:
        super().__init__(root_rank)


class MetricAverageCallback(MeanMetrics):
    """Replaces the metrics of an epoch by their means over the ranks. Put it before callbacks that read metrics."""

    def __init__(self, device: str = "") -> None:
        super().__init__()

    def _gather(self, mine: dict[str, float]) -> list[dict[str, float]]:
        if any(map(is_averaged, optimizers_of(self.model).values())):
            return super()._gather(mine)
        return global_process_set.post("MetricAverageCallback", None, "", lambda comm: gather_json(comm, mine)).wait()


class LearningRateScheduleCallback(keras.callbacks.Callback):
    """Sets the learning rate to `initial_lr` times a multiplier, from `start_epoch` to before `end_epoch`.

    multiplier: a function of the epoch. A number stands for a decay, `multiplier ** (epoch - start_epoch)`, as in
    Horovod since 0.23.
    staircase: True sets the rate when an epoch begins. False sets it for every batch, by the epoch with its fraction.
    steps_per_epoch: is needed without `staircase` if Keras does not know the number of batches.
    momentum_correction: has no effect. The momentum of Keras 3 is no variable, so a compiled step would not see it
    change.
    """

    def __init__(
        self,
        initial_lr: float,
        multiplier: Union[float, Callable[[float], float]],
        start_epoch: int = 0,
        end_epoch: Optional[int] = None,
        staircase: bool = True,
        momentum_correction: bool = True,
        steps_per_epoch: Optional[int] = None,
    ) -> None:
        super().__init__()
        self._initial_rate = initial_lr
        self._multiplier = multiplier if callable(multiplier) else lambda epoch: multiplier ** (epoch - start_epoch)
        self._start_epoch = start_epoch
        self._end_epoch = math.inf if end_epoch is None else end_epoch
        self._is_staircase = staircase
        self._given_steps = self._steps = steps_per_epoch
        self._epoch = 0

    def on_train_begin(self, logs: Any = None) -> None:
        self._steps = self._given_steps or self.params.get("steps")
        if not self._is_staircase and not self._steps:
            refuse("Keras does not know the steps of an epoch: give the callback steps_per_epoch")

    def on_epoch_begin(self, epoch: int, logs: Any = None) -> None:
        self._epoch = epoch

    def on_train_batch_begin(self, batch: int, logs: Any = None) -> None:
        if self._start_epoch <= self._epoch < self._end_epoch and (batch == 0 or not self._is_staircase):
            epoch = self._epoch if self._is_staircase else self._epoch + batch / (self._steps or 1)
            self.model.optimizer.learning_rate = self._initial_rate * self._multiplier(epoch)

    def on_epoch_end(self, epoch: int, logs: Any = None) -> None:
        if logs is not None:
            logs["lr"] = float(keras.ops.convert_to_numpy(self.model.optimizer.learning_rate))


class LearningRateWarmupCallback(LearningRateScheduleCallback):
    """Raises the learning rate evenly from `initial_lr / size()` to `initial_lr`, over `warmup_epochs` (Goyal et al.
    2017). With `verbose=1` rank 0 prints a line when the warm-up has ended."""

    def __init__(
        self,
        initial_lr: float,
        warmup_epochs: int = 5,
        momentum_correction: bool = True,
        steps_per_epoch: Optional[int] = None,
        verbose: int = 0,
    ) -> None:
        def multiplier(epoch: float) -> float:
            done = (epoch + 1 / (self._steps or 1)) / warmup_epochs  # after this step
            return (1 + done * (size() - 1)) / size()

        super().__init__(initial_lr, multiplier, 0, warmup_epochs, False, momentum_correction, steps_per_epoch)
        self._is_verbose = verbose > 0

    def on_epoch_end(self, epoch: int, logs: Any = None) -> None:
        super().on_epoch_end(epoch, logs)
        if self._is_verbose and epoch + 1 == self._end_epoch and rank() == 0:
            print(f"\nEpoch {epoch + 1}: the learning rate has warmed up to {self._initial_rate:g}")


def __getattr__(name: str) -> NoReturn:
    lacks("hvd.callbacks", name)
