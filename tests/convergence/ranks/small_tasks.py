"""Tasks with synthetic data, whose trainings take seconds."""

from __future__ import annotations

import itertools
import math

import torch
from torch import nn
from torch.nn import functional

from .training import Batch, Task, Weights

SAMPLES = 16  # of a rank in a step


def linear(weights: Weights, name: str, x: torch.Tensor) -> torch.Tensor:
    """x: [rank, sample, feature]."""
    return torch.baddbmm(weights[f"{name}.bias"][:, None], x, weights[f"{name}.weight"].mT)


class Perceptron(Task):
    widths: tuple[int, ...]

    def first_weights(self) -> dict[str, torch.Tensor]:
        return dict(nn.Sequential(*(nn.Linear(*pair) for pair in itertools.pairwise(self.widths))).named_parameters())

    def forward(self, weights: Weights, x: torch.Tensor) -> torch.Tensor:
        for layer in range(len(self.widths) - 1):
            x = linear(weights, str(layer), functional.gelu(x) if layer else x)
        return x


class Subdomains(Perceptron):
    """A surrogate of a stiff function of six quantities. Each rank sees its own band of the first quantity. The error
    is the root mean square, over the function's standard deviation."""

    widths = 6, 48, 48, 48, 1
    rate = 0.03

    def __init__(self, ranks: int) -> None:
        super().__init__(ranks)
        random = torch.Generator().manual_seed(6)
        self._waves = torch.randn(6, 8, generator=random) * 0.9
        self._amplitudes = torch.randn(8, 1, generator=random) / 2
        self.held_out = self._samples_at(torch.rand(1, 4096, 6, generator=random))

    def _samples_at(self, places: torch.Tensor) -> Batch:
        x = 2 * places - 1
        first, second = x[..., :1], x[..., 1:2]
        waves = (x @ self._waves + 3 * first).sin() @ self._amplitudes
        return x, waves * torch.sigmoid(6 * first) + torch.exp(-20 * first**2) * second

    def batch(self, random: torch.Generator) -> Batch:
        places = torch.rand(self.ranks, SAMPLES, 6, generator=random)
        places[..., 0] = (places[..., 0] + torch.arange(self.ranks)[:, None]) / self.ranks
        return self._samples_at(places)

    def loss(self, weights: Weights, batch: Batch) -> torch.Tensor:
        return functional.mse_loss(self.forward(weights, batch[0]), batch[1])

    def error(self, weights: Weights) -> float:
        return float(self.loss(weights, self.held_out).sqrt() / self.held_out[1].std())


class LikeData(Subdomains):
    """All ranks see all bands."""

    def batch(self, random: torch.Generator) -> Batch:
        return self._samples_at(torch.rand(self.ranks, SAMPLES, 6, generator=random))


def skewed_labels(classes: int, ranks: int, samples: int, random: torch.Generator) -> torch.Tensor:
    """Nine tenths of a rank's samples are of its own classes, of which it has at least two."""
    first = torch.arange(ranks)[:, None] * classes // ranks
    own = (first + torch.randint(max(2, -(-classes // ranks)), (ranks, samples), generator=random)) % classes
    is_own = torch.rand(own.shape, generator=random) < 0.9
    return torch.where(is_own, own, torch.randint(classes, own.shape, generator=random))


class Labels(Perceptron):
    """Sixteen overlapping classes, with skewed labels. The error is the cross-entropy above the least possible."""

    widths = 16, 48, 48, 16

    def __init__(self, ranks: int) -> None:
        super().__init__(ranks)
        random = torch.Generator().manual_seed(6)
        self._centres = torch.randn(16, 6, 16, generator=random) * 0.8
        x, labels = self.held_out = self._samples_of(torch.randint(16, (1, 8192), generator=random), random)
        best_logits = (x[0, :, None, None] - self._centres).square().sum(-1).div(-2).logsumexp(-1)
        self._least = float(functional.cross_entropy(best_logits, labels[0]))

    def _samples_of(self, labels: torch.Tensor, random: torch.Generator) -> Batch:
        centres = self._centres[labels, torch.randint(6, labels.shape, generator=random)]
        return centres + torch.randn(centres.shape, generator=random), labels

    def batch(self, random: torch.Generator) -> Batch:
        return self._samples_of(skewed_labels(16, self.ranks, SAMPLES, random), random)

    def loss(self, weights: Weights, batch: Batch) -> torch.Tensor:
        return functional.cross_entropy(self.forward(weights, batch[0]).flatten(0, 1), batch[1].flatten())

    def error(self, weights: Weights) -> float:
        return float(self.loss(weights, self.held_out)) - self._least


class Squares(Task):
    """Noisy least squares by SGD with momentum, whose steps overshoot. The error is the share of the way that is
    left."""

    steps, rate, has_schedule = 600, 0.1, False
    rows_in_use = 64

    def __init__(self, ranks: int) -> None:
        super().__init__(ranks)
        random = torch.Generator().manual_seed(6)
        self._start = torch.randn(64, 128, generator=random)
        self._target = (self._start + 0.3 * torch.randn(64, 128, generator=random))[: self.rows_in_use]

    def first_weights(self) -> dict[str, torch.Tensor]:
        return {"table": self._start}

    def optimiser(self, models: torch.Tensor, rate: float) -> torch.optim.Optimizer:
        return torch.optim.SGD([models], rate, momentum=0.9)

    def batch(self, random: torch.Generator) -> Batch:
        return [0.01 * torch.randn(self.ranks, 1, self.rows_in_use, 128, generator=random)]

    def loss(self, weights: Weights, batch: Batch) -> torch.Tensor:
        errors = weights["table"][:, None, : self.rows_in_use] - self._target + batch[0]
        return errors.square().mean((0, 1)).sum() / 2

    def error(self, weights: Weights) -> float:
        left = weights["table"][0, : self.rows_in_use] - self._target
        return float(left.norm() / (self._start[: self.rows_in_use] - self._target).norm())


class FewRows(Squares):
    """Two of a table's 64 rows learn, under AdamW's default decay."""

    rate, rows_in_use = 1e-3, 2

    def optimiser(self, models: torch.Tensor, rate: float) -> torch.optim.Optimizer:
        return torch.optim.AdamW([models], rate, fused=True)


class Spreading(Subdomains):
    """A pattern of Gray and Scott grows from one spot, and each rank has a tile of the present field. The model learns
    how both species change in 40 of the solver's steps, from 3 × 3 cells. The error is that on all times and places of
    another run."""

    widths = 18, 48, 48, 2
    _SIDE, _FRAMES = 64, 60

    def __init__(self, ranks: int) -> None:
        Perceptron.__init__(self, ranks)
        self._step = 0
        self._frames = self._solve(seed=1)
        some = torch.randint(self._FRAMES * self._SIDE**2, (8192,), generator=torch.Generator().manual_seed(3))
        self.held_out = [each.flatten(0, 2)[some][None] for each in self._solve(seed=2)]

    @classmethod
    def _solve(cls, seed: int) -> Batch:
        """Returns inputs and targets by frame, row and column."""
        field = torch.stack([torch.ones(cls._SIDE, cls._SIDE), torch.zeros(cls._SIDE, cls._SIDE)])
        noise = torch.rand(2, 8, 8, generator=torch.Generator().manual_seed(seed))
        field[:, 10:18, 10:18] = torch.tensor([0.5, 0.25]).view(2, 1, 1) + 0.2 * noise
        fields = []
        for _ in range(cls._FRAMES + 1):
            for _ in range(40):
                spread = sum(field.roll(shift, side) for side in (1, 2) for shift in (1, -1)) - 4 * field
                food, reaction = 1 - field[0], field[0] * field[1] * field[1]
                rates = 0.16 * spread[0] - reaction + 0.035 * food, 0.08 * spread[1] + reaction - 0.095 * field[1]
                field = field + torch.stack(rates)
            fields.append(field)
        frames = torch.stack(fields).movedim(1, -1)
        centred = 5 * (frames[:-1] - torch.tensor([0.7, 0.15]))
        around = [centred.roll(shifts, (1, 2)) for shifts in itertools.product((-1, 0, 1), repeat=2)]
        return torch.cat(around, -1), 30 * frames.diff(dim=0)

    def batch(self, random: torch.Generator) -> Batch:
        frame = self._step * self._FRAMES // self.steps
        self._step += 1
        tiles, rank = math.isqrt(self.ranks), torch.arange(self.ranks)[:, None]
        width = self._SIDE // tiles
        corners = width * torch.stack([rank // tiles, rank % tiles])
        rows, columns = corners + torch.randint(width, (2, self.ranks, SAMPLES), generator=random)
        return [each[frame, rows, columns] for each in self._frames]
