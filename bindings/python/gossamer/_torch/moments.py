"""Between outer steps each rank's optimiser has moments of its own, and the moments of two ranks do not fit together.

Adam divides the first moment by the root of the second. If one rank's first moment meets a 0 of another rank, Adam
divides by its epsilon, and a single step wrecks the model.
"""

from __future__ import annotations

import functools
import math
import sys
import warnings
from typing import Any

import torch

from .._checks.replicas import pieces, real

_ADAMS = torch.optim.Adam, torch.optim.AdamW, torch.optim.NAdam, torch.optim.RAdam
_LEAST_LIMIT = 16  # The betas may have been others while the moments grew.
_PIECE = 1 << 18  # elements


def save_moments_of_one_rank() -> None:
    """`torch.distributed.checkpoint` takes the ranks' tensors for replicas, and spreads the writing over the ranks.
    After this call the lowest rank that has a tensor or shard writes it. Does nothing before that module's import."""
    module = sys.modules.get("torch.distributed.checkpoint")
    if hasattr(module, "DefaultSavePlanner"):
        _prefer_lowest_rank(module.DefaultSavePlanner)  # type: ignore[union-attr]


@functools.cache
def _prefer_lowest_rank(planners: Any) -> None:
    create = planners.create_global_plan

    @functools.wraps(create)
    def create_global_plan(planner: Any, *arguments: Any, **named: Any) -> Any:
        planner.dedup_save_to_lowest_rank = True
        return create(planner, *arguments, **named)

    planners.create_global_plan = create_global_plan


def drop_unfit_moments(optimiser: torch.optim.Optimizer, ranks: int = 1) -> bool:
    """Sets Adam's first moments to 0 if no series of gradients can have led to its moments. Returns whether it has."""
    if not isinstance(optimiser, _ADAMS):
        return False
    groups = optimiser.param_groups
    states = [(group, optimiser.state.get(each, {})) for group in groups for each in group["params"]]
    states = [(group, state) for group, state in states if {"exp_avg", "exp_avg_sq"} <= state.keys()]
    are_unfit = any(_are_unfit(state["exp_avg"], state["exp_avg_sq"], group, ranks) for group, state in states)
    for _, state in states if are_unfit else ():
        real(state["exp_avg"]).zero_()
    return are_unfit


def mend_loaded_moments(optimiser: torch.optim.Optimizer, ranks: int) -> None:
    if drop_unfit_moments(optimiser, ranks):
        warnings.warn(
            f"gossamer: the first and second moments of {type(optimiser).__name__} come from different ranks, so the "
            "first moments begin anew. Save the optimiser of a single rank: give torch.distributed.checkpoint "
            "planner=DefaultSavePlanner(dedup_save_to_lowest_rank=True)",
            RuntimeWarning,
            stacklevel=2,
        )


def _are_unfit(first: torch.Tensor, second: torch.Tensor, group: dict[str, Any], ranks: int) -> bool:
    """By the inequality of Cauchy and Schwarz, |first| ≤ bound · √second. A shared second moment may be as small as an
    nth of the rank's own."""
    beta1, beta2 = map(float, group["betas"])
    if beta1**2 >= beta2:
        return False
    bound = (1 - beta1) / math.sqrt((1 - beta2) * (1 - beta1**2 / beta2))
    limit = max(2 * bound, _LEAST_LIMIT) * math.sqrt(ranks)
    floor = group["eps"] + math.sqrt(torch.finfo(real(second).dtype).tiny)  # A small second moment may underflow.
    pairs = zip(pieces(first, _PIECE), pieces(second, _PIECE))
    return any(bool((mean.abs() > limit * (square.sqrt() + floor)).any()) for mean, square in pairs)
