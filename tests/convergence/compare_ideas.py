"""Tries changes of the outer step in the simulation, and prints their table.

The trials take a quarter of an hour. Trainings in the record are not made again.
"""

from __future__ import annotations

import functools
import math

import torch
from pages import SEEDS, markdown
from ranks.simulation import MOMENTUM, PULL, OuterSteps
from ranks.small_tasks import FewRows, Labels, LikeData, Squares, Subdomains
from ranks.text_task import Attention
from ranks.training import Exchange, Layout, Task, train
from record import Record


class CosineBeforeLast(OuterSteps):
    """the cosine with the move before the last"""

    def cosines(self, mean: torch.Tensor, models: torch.Tensor) -> torch.Tensor:
        return self.cosines_between(mean, self.move_before_last)


class CosineOfSecondHalf(OuterSteps):
    """the cosine of the period's second half"""

    def after_step(self, models: torch.Tensor, step: int, is_last: bool) -> None:
        if self.steps + 1 == self.every // 2:
            self._halfway = models.mean(0)
        super().after_step(models, step, is_last)

    def cosines(self, mean: torch.Tensor, models: torch.Tensor) -> torch.Tensor:
        return self.cosines_between(models.mean(0) - self._halfway, self.momentum)


class Brake(OuterSteps):
    """half the gain when the mean grows by half"""

    _last_squares = torch.tensor(math.inf)

    def adapt(self, cosines: torch.Tensor, mean_squares: torch.Tensor) -> torch.Tensor:
        betas = super().adapt(cosines, mean_squares)
        self.gains = torch.where(mean_squares > 1.5**2 * self._last_squares, self.gains / 2, self.gains).clamp(min=0.25)
        self._last_squares = mean_squares
        return betas


class AdaptiveMomentum(OuterSteps):
    """a momentum that adapts, without a gain"""

    _betas = torch.tensor(MOMENTUM)

    def adapt(self, cosines: torch.Tensor, mean_squares: torch.Tensor) -> torch.Tensor:
        self.gains = torch.ones_like(cosines)
        wanted = (1 - (1 - self._betas) * (4 - cosines) / (4 + cosines)).clamp(0, 0.95)
        self._betas = wanted + PULL * (MOMENTUM - wanted)
        return self._betas


class ShorterMemory(OuterSteps):
    """Adam's 1 - β₂ times √n"""

    power = 0.5

    def begin(self, models: torch.Tensor, layout: Layout, optimiser: torch.optim.Optimizer) -> None:
        super().begin(models, layout, optimiser)
        settings = optimiser.param_groups[0]
        if "betas" in settings:
            settings["betas"] = settings["betas"][0], 1 - (1 - settings["betas"][1]) * self.ranks**self.power


class LongerMemory(ShorterMemory):
    """Adam's 1 - β₂ over √n"""

    power = -0.5


class Islands(OuterSteps):
    """means within √n islands every 10 steps"""

    def after_step(self, models: torch.Tensor, step: int, is_last: bool) -> None:
        super().after_step(models, step, is_last)
        if self.steps % 10 == 0:
            islands = models.unflatten(0, (math.isqrt(self.ranks), -1))
            islands.copy_(islands.mean(1, keepdim=True))


class Clipping(OuterSteps):
    """large singular values clipped, small ones kept"""

    def flattened(self, matrix: torch.Tensor) -> torch.Tensor:
        left, values, right = torch.linalg.svd(matrix.nan_to_num(), full_matrices=False)
        return left * values.clamp(max=values.square().mean().sqrt()) @ right


class DenseFirst(OuterSteps):
    """30 dense steps first"""

    def after_gradients(self, gradients: torch.Tensor, step: int) -> None:
        if step < 30:
            gradients.copy_(gradients.mean(0))

    def after_step(self, models: torch.Tensor, step: int, is_last: bool) -> None:
        if step < 30:
            self.common = models[0].clone()
        else:
            super().after_step(models, step, is_last)


class EveryFrom(OuterSteps):
    """`every_from=30`"""

    def is_due(self, step: int) -> bool:
        return step < 30 or super().is_due(step)


class EveryByRanks(OuterSteps):
    """`every` = 60 / √n"""

    def is_due(self, step: int) -> bool:
        return self.steps == round(60 / math.sqrt(self.ranks))


class ControlVariate(OuterSteps):
    """a control variate on the gradients"""

    def begin(self, models: torch.Tensor, layout: Layout, optimiser: torch.optim.Optimizer) -> None:
        super().begin(models, layout, optimiser)
        self._sums, self._corrections = torch.zeros(2, *models.shape)

    def after_gradients(self, gradients: torch.Tensor, step: int) -> None:
        if self.steps == 0:
            self._corrections = (self._sums.mean(0) - self._sums) / self.every
            self._sums.zero_()
        self._sums += gradients
        gradients += self._corrections


IDEAS = (
    CosineBeforeLast, CosineOfSecondHalf, Brake, AdaptiveMomentum, ShorterMemory, LongerMemory, Islands, Clipping,
    DenseFirst, EveryFrom, EveryByRanks, ControlVariate,
)  # fmt: skip


def main() -> None:
    record = Record.from_command_line(__doc__)
    tasks = {
        "subdomains, 16": Subdomains(16),
        "IID data, 16": LikeData(16),
        "skewed labels, 16": Labels(16),
        "least squares, 4": Squares(4),
        "few rows, 4": FewRows(4),
        "attention, 4": Attention(4),
    }

    def error(task: Task, exchange: type[Exchange]) -> float:
        names = "simulation", type(task).__name__, task.ranks, exchange.__name__
        trainings = {seed: functools.partial(train, task, exchange(), task.rate, seed) for seed in SEEDS}
        return sum(record.result(work, *names, seed) for seed, work in trainings.items())

    def cells(exchange: type[Exchange]) -> list[str]:
        ratios = [error(task, exchange) / error(task, Exchange) for task in tasks.values()]
        return [f"{each:.2f}" if each < 100 else "diverges" for each in ratios]

    rows = [["task, ranks", *tasks], ["`outer=adaptive`", *cells(OuterSteps)]]
    print(markdown(rows + [[str(idea.__doc__), *cells(idea)] for idea in IDEAS]))


if __name__ == "__main__":
    main()
