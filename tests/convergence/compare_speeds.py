"""Simulates four ranks of unequal speed under period=, and compares ways to weigh their moves.

scripts/figures/ranks_table.sh starts this script. Trainings in the record are not made again.
"""

from __future__ import annotations

import copy
import functools

import torch
from pages import SEEDS, markdown
from ranks.simulation import OuterSteps
from ranks.small_tasks import Labels, LikeData, Subdomains
from ranks.text_task import Attention
from ranks.training import Layout, Task, train
from record import Record

SPEEDS = 1, 1, 1 / 2, 1 / 5
#: A rank's move is multiplied by this power of its steps, and the factors have the mean 1.
POWERS = {"the plain mean": 0, "times the steps": 1, "over the root of the steps": -0.5, "over the steps": -1}


class UnequalSpeeds(OuterSteps):
    """Each rank makes the first steps of each period, and leaves out the others."""

    def __init__(self, task: Task, speeds: tuple[float, ...], power: float) -> None:
        super().__init__()
        self._task = task
        self._speeds = torch.tensor(speeds, dtype=torch.float32)
        self._factors = self._speeds**power / (self._speeds**power).mean()

    def begin(self, models: torch.Tensor, layout: Layout, optimiser: torch.optim.Optimizer) -> None:
        super().begin(models, layout, optimiser)
        self._rows = list(models)
        self._optimisers = [self._task.optimiser(row, self._task.rate) for row in self._rows]

    def after_gradients(self, gradients: torch.Tensor, step: int) -> None:
        for row, gradient in zip(self._rows, gradients, strict=True):
            row.grad = gradient

    def optimise(self, optimiser: torch.optim.Optimizer) -> None:
        for own, speed in zip(self._optimisers, self._speeds, strict=True):
            if self.steps < round(float(speed) * self.every):
                own.param_groups[0]["lr"] = optimiser.param_groups[0]["lr"]
                own.step()

    def moves_of(self, models: torch.Tensor) -> torch.Tensor:
        return self._factors[:, None] * super().moves_of(models)


def main() -> None:
    record = Record.from_command_line(__doc__)
    cases: dict[str, tuple[Task, tuple[float, ...]]] = {
        "IID data": (LikeData(4), SPEEDS),
        "attention": (Attention(4), SPEEDS),
        "skewed labels": (Labels(4), SPEEDS),
        "subdomains, the easiest slowest": (Subdomains(4), SPEEDS[::-1]),
        "subdomains, the hardest slowest": (Subdomains(4), SPEEDS),
    }

    def error(task: Task, speeds: tuple[float, ...], power: float) -> float:
        names = "speeds", type(task).__name__, task.steps, speeds, power
        runs = {s: functools.partial(train, task, UnequalSpeeds(task, speeds, power), task.rate, s) for s in SEEDS}
        return sum(record.result(work, *names, seed) for seed, work in runs.items())

    def ratio(task: Task, speeds: tuple[float, ...], power: float) -> float:
        """Over the error of ranks that all wait for the slowest, and train for twice the time."""
        waiting = copy.copy(task)
        waiting.steps = round(2 * min(speeds) * task.steps)
        return error(task, speeds, power) / error(waiting, (1,) * len(speeds), 0)

    rows = [[name, *(f"{ratio(*case, power):.2f}" for case in cases.values())] for name, power in POWERS.items()]
    print(markdown([["the ranks' moves", *cases], *rows]))


if __name__ == "__main__":
    main()
