"""Trains the models of many ranks in one process. The models are the rows of one matrix."""

from __future__ import annotations

import abc
import math
from collections.abc import Sequence

import torch

Weights = dict[str, torch.Tensor]  # The first dimension of each tensor counts the ranks.
Batch = Sequence[torch.Tensor]  # The first two dimensions of each tensor count the ranks and their samples.
WARM_UP = 30  # steps


class Task(abc.ABC):
    """A model, and the data of each rank."""

    steps = 1800
    rate = 0.01  # A search for the best learning rate begins here.
    has_schedule = True
    has_batch_norms = False  # Their statistics are of one rank's samples, also in dense training.
    held_out: Batch

    def __init__(self, ranks: int) -> None:
        self.ranks = ranks

    @abc.abstractmethod
    def first_weights(self) -> dict[str, torch.Tensor]:
        """Of one model."""

    @abc.abstractmethod
    def batch(self, random: torch.Generator) -> Batch: ...

    @abc.abstractmethod
    def loss(self, weights: Weights, batch: Batch) -> torch.Tensor:
        """The mean over ranks and samples."""

    @abc.abstractmethod
    def error(self, weights: Weights) -> float:
        """Of a single rank's model, on held-out data of all ranks."""

    def optimiser(self, models: torch.Tensor, rate: float) -> torch.optim.Optimizer:
        return torch.optim.Adam([models], rate, fused=True)

    def schedule(self, step: int) -> float:
        if not self.has_schedule:
            return 1
        return min(1, (step + 1) / WARM_UP) * (0.02 + 0.49 * (1 + math.cos(math.pi * step / self.steps)))


class Layout:
    """Where a model's tensors lie in its row."""

    def __init__(self, weights: dict[str, torch.Tensor]) -> None:
        self.shapes = {name: each.shape for name, each in weights.items()}
        self.sizes = [each.numel() for each in weights.values()]

    def tensors(self, rows: torch.Tensor) -> Weights:
        parts = zip(self.shapes.items(), rows.split(self.sizes, -1))
        return {name: part.view(*rows.shape[:-1], *shape) for (name, shape), part in parts}


class Exchange:
    """How the ranks learn from each other. This base class is dense training: all ranks train a single model."""

    has_one_model = True

    def begin(self, models: torch.Tensor, layout: Layout, optimiser: torch.optim.Optimizer) -> None:
        """Called before the first step."""

    def after_gradients(self, gradients: torch.Tensor, step: int) -> None: ...

    def optimise(self, optimiser: torch.optim.Optimizer) -> None:
        optimiser.step()

    def after_step(self, models: torch.Tensor, step: int, is_last: bool) -> None:
        """After the last step the first row must be the result."""


def train(task: Task, exchange: Exchange, rate: float, seed: int) -> float:
    """Returns the error, which is infinite if the training has diverged."""
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.manual_seed(seed)
    random = torch.Generator().manual_seed(seed)
    first = task.first_weights()
    layout = Layout(first)
    rows = 1 if exchange.has_one_model else task.ranks
    models = torch.cat([each.detach().flatten() for each in first.values()]).repeat(rows, 1).requires_grad_()
    optimiser = task.optimiser(models, rate)
    exchange.begin(models.data, layout, optimiser)
    for step in range(task.steps):
        batch = task.batch(random)
        if exchange.has_one_model and not task.has_batch_norms:
            batch = [each.flatten(0, 1)[None] for each in batch]
        loss = rows * task.loss(layout.tensors(models.expand(len(batch[0]), -1)), batch)
        if not loss.isfinite():
            return math.inf
        (models.grad,) = torch.autograd.grad(loss, models)
        exchange.after_gradients(models.grad, step)
        optimiser.param_groups[0]["lr"] = rate * task.schedule(step)
        exchange.optimise(optimiser)
        exchange.after_step(models.data, step, step + 1 == task.steps)
    with torch.no_grad():
        error = task.error(layout.tensors(models[:1]))
    return error if math.isfinite(error) else math.inf
