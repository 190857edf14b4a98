"""A task whose ranks take a part of each batch from the library's pool."""

from __future__ import annotations

import torch

from .product import Ranks
from .small_tasks import SAMPLES
from .training import Batch, Task, Weights

DEAL_EVERY = 30  # steps
CAPACITY = 4096


class Pools(Ranks):
    """One pool of all ranks. If the ranks do not share their rows, each rank has a pool of its own."""

    def __init__(self, ranks: int, seed: int, shares: bool) -> None:
        super().__init__(ranks, f"seed={seed}", are_apart=not shares)

    def make(self, example: Batch) -> None:
        self._pools = self._on_all(lambda rank: self._comms[rank].pool(*example, capacity=CAPACITY))

    def deal(self, rows: Batch) -> None:
        for rank, pool in enumerate(self._pools):
            pool.add(*(each[rank].numpy() for each in rows))
        self._on_all(lambda rank: self._pools[rank].deal())

    def draw(self, count: int) -> Batch:
        drawn = [pool.draw(count) for pool in self._pools]
        return [torch.stack([torch.from_numpy(each) for each in arrays]) for arrays in zip(*drawn, strict=True)]


class Pooled(Task):
    """Before each deal a rank adds its last `given` samples. Until the first deal it has only its own samples."""

    def __init__(self, task: Task, pools: Pools, given: int, drawn: int) -> None:
        super().__init__(task.ranks)
        self._task, self._pools, self._given, self._drawn = task, pools, given, drawn
        self._recent: list[Batch] = []
        self._ahead: Batch = ()  # The pools have given these rows for the steps until the next deal.

    def first_weights(self) -> dict[str, torch.Tensor]:
        return self._task.first_weights()

    def batch(self, random: torch.Generator) -> Batch:
        if len(self._recent) == DEAL_EVERY:
            rows = [torch.cat(each, 1)[:, -self._given :] for each in zip(*self._recent, strict=True)]
            if not self._ahead:
                self._pools.make([each[0, 0].numpy() for each in rows])
            self._pools.deal(rows)
            self._recent, self._ahead = [], self._pools.draw(DEAL_EVERY * self._drawn)
        own, first = self._task.batch(random), len(self._recent) * self._drawn
        self._recent.append(own)
        if not self._ahead:
            return own
        pairs, fresh = zip(own, self._ahead, strict=True), SAMPLES - self._drawn
        return [torch.cat([new[:, :fresh], old[:, first : first + self._drawn]], 1) for new, old in pairs]

    def loss(self, weights: Weights, batch: Batch) -> torch.Tensor:
        return self._task.loss(weights, batch)

    def error(self, weights: Weights) -> float:
        return self._task.error(weights)
