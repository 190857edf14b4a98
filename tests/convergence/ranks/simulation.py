"""outer=adaptive with codec=int4 in PyTorch, where a change of the step takes a few lines and no compiler."""

from __future__ import annotations

import math

import torch
from torch.nn import functional

from .training import Exchange, Layout

RATE, MOMENTUM = 1.2, 0.65
PULL = 0.07
BLEND_STEPS = 180
TINY = 1e-30


def int4(x: torch.Tensor) -> torch.Tensor:
    blocks = functional.pad(x, (0, -x.shape[-1] % 128)).unflatten(-1, (-1, 128))
    scale = blocks.abs().amax(-1, keepdim=True) / 7 + TINY
    return ((blocks / scale).round() * scale).flatten(-2)[..., : x.shape[-1]]


def through_codec(x: torch.Tensor, residual: torch.Tensor) -> torch.Tensor:
    sent = int4(x + residual)
    residual += x - sent
    return sent


def _shares(matrix: torch.Tensor, dimension: int) -> torch.Tensor:
    return matrix.norm(dim=dimension, keepdim=True) / (matrix.norm() + TINY)


def _newton_schulz(matrix: torch.Tensor) -> torch.Tensor:
    if matrix.shape[0] > matrix.shape[1]:
        return _newton_schulz(matrix.T).T
    q = matrix / (matrix.norm() + TINY)
    for _ in range(2 + sum(len(matrix) > side for side in (64, 128, 256))):
        gram = q @ q.T
        q = 3.4445 * q + (2.0315 * gram @ gram - 4.775 * gram) @ q
    return q


class OuterSteps(Exchange):
    """docs/reference/methods/outer_steps.md has the formulas. Subclasses change one method each."""

    has_one_model = False

    def __init__(self, every: int = 30) -> None:
        self.every = every

    def begin(self, models: torch.Tensor, layout: Layout, optimiser: torch.optim.Optimizer) -> None:
        self.ranks = len(models)
        self.layout = layout
        self.common = models[0].clone()
        self.momentum, self.last_move, self.move_before_last, self._owners_residual = torch.zeros(4, len(self.common))
        self._residuals = torch.zeros_like(models)
        self.gains = torch.ones(len(layout.sizes))
        self.steps = 0  # since the last exchange
        self.lengths: list[float] = []  # of the ranks' own moves in each exchange
        self.largest_beta = 0.0

    def after_step(self, models: torch.Tensor, step: int, is_last: bool) -> None:
        self.steps += 1
        if self.is_due(step) or is_last:
            self._exchange(models, is_last)
            models.copy_(self.common)
            self.steps = 0

    def is_due(self, step: int) -> bool:
        return self.steps == self.every

    def moves_of(self, models: torch.Tensor) -> torch.Tensor:
        return models - self.common

    def flattened(self, matrix: torch.Tensor) -> torch.Tensor:
        q = _newton_schulz(matrix) * (matrix != 0)
        for dimension in 1, 0:
            q = q * (2 * _shares(matrix, dimension) / (_shares(q, dimension) + TINY)).clamp(max=1)
        return q * (matrix * q).sum() / (q.square().sum() + TINY)

    def cosines(self, mean: torch.Tensor, models: torch.Tensor) -> torch.Tensor:
        return self.cosines_between(mean, self.momentum)

    def adapt(self, cosines: torch.Tensor, mean_squares: torch.Tensor) -> torch.Tensor:
        """Changes the gains. Returns the factor of each array's momentum."""
        crowd = max(1, self.ranks / 4)
        cosines = cosines - 0.05 / crowd
        wanted = (1 - PULL) * self.gains * (4 + cosines) / (4 - cosines) + PULL * min(math.sqrt(crowd), 2)
        self.gains = wanted.clamp(0.25, 4 * math.sqrt(self.ranks))
        return torch.full_like(cosines, self.largest_beta)

    def sums(self, vector: torch.Tensor) -> torch.Tensor:
        """One for each array."""
        return torch.stack([each.sum() for each in vector.split(self.layout.sizes)])

    def cosines_between(self, one: torch.Tensor, other: torch.Tensor) -> torch.Tensor:
        return self.sums(one * other) / (self.sums(one**2).sqrt() * self.sums(other**2).sqrt() + TINY)

    def _bound(self, own_squares: torch.Tensor, mean_squares: torch.Tensor) -> torch.Tensor:
        disagreement = (own_squares / (mean_squares + TINY) - 1).clamp(0, 1e12)
        return 1 + disagreement * disagreement.clamp(max=min(self.steps / 15, 2))

    def _exchange(self, models: torch.Tensor, flushes: bool) -> None:
        moves = self.moves_of(models)
        mean = through_codec(moves, self._residuals).mean(0)
        if flushes:
            self.common += mean
            return
        own_squares = self.sums(moves.square().mean(0))
        length = float(own_squares.sum().sqrt())
        fade = max(1 - len(self.lengths) * min(self.steps, 30) / BLEND_STEPS, 0)
        relative_length = length * len(self.lengths) / (sum(self.lengths) + TINY)
        self.largest_beta = MOMENTUM * (min(relative_length / 0.8, 1) if fade else 1)
        rate = RATE * (1 + MOMENTUM) / (1 + self.largest_beta)
        largest_bound = float(self._bound(torch.tensor(float(len(models))), torch.tensor(1.0)))
        share = 1.3 * fade * min(4 / self.ranks, 1)
        shares = share / (self.gains * (RATE * min(1 / (1 - MOMENTUM), largest_bound) if self.lengths else rate))
        self.lengths.append(length)
        for tensor, kept in zip(self.layout.tensors(mean).values(), shares.clamp(max=1), strict=True):
            matrix = tensor.view(len(tensor), -1)
            if min(matrix.shape) >= 8:
                matrix.copy_(self.flattened(matrix).lerp(matrix, kept))
        mean = through_codec(mean, self._owners_residual)

        mean_squares = self.sums(mean**2)
        least_bound = self._bound(own_squares.sum(), mean_squares.sum()).clamp(max=2 * rate / (1 - self.largest_beta))
        bounds = self._bound(own_squares, mean_squares).maximum(least_bound)
        betas = self.adapt(self.cosines(mean, models), mean_squares).minimum(1 - 1 / bounds)
        for_lengths = (self.sums(self.common**2) / (mean_squares + TINY)) ** 0.25 / 2
        self.gains = self.gains.minimum(for_lengths.clamp((1 - betas) / rate, bounds * (1 - betas) / rate))

        beta, gain = (each.repeat_interleave(torch.tensor(self.layout.sizes)) for each in (betas, self.gains))
        self.momentum = beta * self.momentum + mean
        self.move_before_last, self.last_move = self.last_move, rate * gain * (mean + beta * self.momentum)
        self.common += self.last_move
