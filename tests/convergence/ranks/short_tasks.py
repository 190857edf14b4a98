"""Trainings of a few hundred steps, as in a user's first trial."""

from __future__ import annotations

import copy

import torch

from .training import Batch, Exchange, Layout, Task, Weights, train


class _KeepsModel(Exchange):
    def begin(self, models: torch.Tensor, layout: Layout, optimiser: torch.optim.Optimizer) -> None:
        self.weights = layout.tensors(models[0])


class Short(Task):
    """Another task under AdamW, with a linear warm-up in the first tenth of the steps and a linear decay."""

    def __init__(self, task: Task, steps: int) -> None:
        super().__init__(task.ranks)
        self._task = task
        self.steps = steps

    def first_weights(self) -> dict[str, torch.Tensor]:
        return self._task.first_weights()

    def batch(self, random: torch.Generator) -> Batch:
        return self._task.batch(random)

    def loss(self, weights: Weights, batch: Batch) -> torch.Tensor:
        return self._task.loss(weights, batch)

    def error(self, weights: Weights) -> float:
        return self._task.error(weights)

    def optimiser(self, models: torch.Tensor, rate: float) -> torch.optim.Optimizer:
        return torch.optim.AdamW([models], rate, fused=True)

    def schedule(self, step: int) -> float:
        return min((step + 1) / (0.1 * self.steps), (self.steps - step) / (0.9 * self.steps))


def pretrained(task: Task) -> dict[str, torch.Tensor]:
    """The weights after 300 steps of dense training."""
    result = _KeepsModel()
    train(Short(task, 300), result, task.rate, seed=0)
    return result.weights


class Mirrored(Short):
    """A model that knows a task learns that task with the last dimension of its inputs reversed: the quantities change
    places, or the text runs backwards. All ranks then move along the same few directions."""

    def __init__(self, task: Task, steps: int, weights: dict[str, torch.Tensor]) -> None:
        super().__init__(copy.copy(task), steps)
        self._weights = weights
        self._task.held_out = self._mirrored(task.held_out)

    @staticmethod
    def _mirrored(batch: Batch) -> Batch:
        return [batch[0].flip(-1), *batch[1:]]

    def first_weights(self) -> dict[str, torch.Tensor]:
        return self._weights

    def batch(self, random: torch.Generator) -> Batch:
        return self._mirrored(self._task.batch(random))
