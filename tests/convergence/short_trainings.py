"""The law of short trainings: the default outer step never ends more than 3 % above the plain mean of the models.

Prints the default's error over the plain mean's, for the sum of three seeds. Exits with 1 if the law is broken.
"""

from __future__ import annotations

import argparse
import functools
import itertools
import multiprocessing
import sys
from typing import NamedTuple

import torch
from pages import SEEDS, markdown
from ranks.product import Models
from ranks.short_tasks import Mirrored, Short, pretrained
from ranks.small_tasks import Labels, LikeData
from ranks.text_task import Attention
from ranks.training import Task, train

MAX_RATIO = 1.03
STEPS = 60, 120, 300
RANKS = 2, 4, 8


class Training(NamedTuple):
    title: str
    task: type[Task]
    is_pretrained: bool
    rate: float


TRAININGS = (
    Training("surrogate, pretrained", LikeData, True, 0.001),
    Training("surrogate, from scratch", LikeData, False, 0.01),
    Training("skewed labels, pretrained", Labels, True, 0.001),
    Training("skewed labels, from scratch", Labels, False, 0.003),
    Training("attention, pretrained", Attention, True, 0.0003),
    Training("attention, from scratch", Attention, False, 0.002),
)


class AsOuter(Models):
    """As under `gossamer.torch.Outer`, the last step makes its exchange, and the flush comes afterwards."""

    def after_step(self, models: torch.Tensor, step: int, is_last: bool) -> None:
        super().after_step(models, step, False)
        if is_last:
            super().after_step(models, step, True)


@functools.cache
def weights_of(task: type[Task]) -> dict[str, torch.Tensor]:
    return pretrained(task(max(RANKS)))


def ratio(outer: str, training: Training, ranks: int, steps: int) -> float:
    task = training.task(ranks)
    task = Mirrored(task, steps, weights_of(training.task)) if training.is_pretrained else Short(task, steps)

    def error(outer: str, seed: int) -> float:
        exchange = AsOuter(ranks, f"mixing=mean every=30 codec=int4 outer={outer}")
        result = train(task, exchange, training.rate, seed)
        exchange.close()
        return result

    return sum(error(outer, seed) for seed in SEEDS) / sum(error("none", seed) for seed in SEEDS)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--outer", default="adaptive", help="the outer optimiser that is held to the law")
    parser.add_argument("--only", default="", help="a part of the titles of the trainings")
    options = parser.parse_args()
    cases = [(each, ranks) for each in TRAININGS if options.only in each.title for ranks in RANKS]
    jobs = [(options.outer, *case, steps) for case in cases for steps in STEPS]
    with multiprocessing.get_context("fork").Pool(2) as pool:
        ratios = pool.starmap(ratio, jobs, chunksize=1)
    cells = (f"{each:.3f}" for each in ratios)
    rows = [[each.title, str(ranks), *itertools.islice(cells, len(STEPS))] for each, ranks in cases]
    print(markdown([["training", "ranks", *(f"{steps} steps" for steps in STEPS)], *rows]))
    return 0 if ratios and all(each <= MAX_RATIO for each in ratios) else 1


if __name__ == "__main__":
    sys.exit(main())
