"""An optimiser makes its moments in its first step, and a newcomer to a Group needs their memory before."""

from __future__ import annotations

import collections
import contextlib
import copy
import mmap
from typing import Any, Callable

import torch

from .optimisers import parameters_of


def _untouched_like(tensor: torch.Tensor) -> torch.Tensor:
    """Zeros in host memory, which take no memory until somebody writes them."""
    like = torch.empty_like(tensor, device="meta")
    size = like.numel() * like.element_size()
    if size < 16 * mmap.PAGESIZE:
        return torch.zeros_like(like, device="cpu")
    memory = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    return torch.frombuffer(memory, dtype=like.dtype).as_strided(like.shape, like.stride())


def _without_values(tensor: torch.Tensor) -> torch.Tensor:
    return torch.empty_like(tensor, device="meta")


def _state_after_step(optimiser: torch.optim.Optimizer, like: Callable[[torch.Tensor], torch.Tensor]) -> dict[int, Any]:
    """A copy of the optimiser takes a step on stand-ins for the parameters."""
    parameters = parameters_of(optimiser)
    stand_ins = {id(each): like(each).requires_grad_(each.requires_grad) for each in parameters}
    trial = copy.deepcopy(optimiser, {**stand_ins, id(optimiser.state): collections.defaultdict(dict)})
    for group in trial.param_groups:
        group.update({key: each.cpu() for key, each in group.items() if isinstance(each, torch.Tensor)})
        group.update({key: False for key in ("fused", "foreach", "capturable") if key in group})
    for each in stand_ins.values():
        each.grad = like(each) if each.requires_grad else None
    type(trial).step(trial)
    return {key: trial.state[each] for key, each in stand_ins.items() if trial.state.get(each)}


def first_moments(optimiser: torch.optim.Optimizer) -> dict[int, Any]:
    """Room in host memory for the moments, by the id of the parameter. It is empty if a copy of the optimiser cannot
    take a step, as without a closure."""
    if all(optimiser.state.get(each) or not each.requires_grad for each in parameters_of(optimiser)):
        return {}
    for like in _without_values, _untouched_like:  # Some optimisers read values in their step.
        with contextlib.suppress(Exception):
            return {key: _with_room(state) for key, state in _state_after_step(optimiser, like).items()}
    return {}


def _with_room(state: Any) -> Any:
    if isinstance(state, dict):
        return {key: _with_room(each) for key, each in state.items()}
    if isinstance(state, (list, tuple)):
        return [_with_room(each) for each in state]
    return _untouched_like(state) if isinstance(state, torch.Tensor) else state


def placed(state: Any, parameter: torch.Tensor, settings: dict[str, Any]) -> Any:
    """A parameter's moments on the devices where `Optimizer.load_state_dict` puts them."""
    if isinstance(state, dict):
        counts_on_host = not (settings.get("fused") or settings.get("capturable"))
        moved = copy.copy(state)
        for key, each in state.items():
            is_count = key == "step" and isinstance(each, torch.Tensor)
            moved[key] = each.cpu() if is_count and counts_on_host else placed(each, parameter, settings)
        return moved
    if type(state) in (list, tuple):
        return type(state)(placed(each, parameter, settings) for each in state)
    return state.to(parameter.device) if isinstance(state, torch.Tensor) else state
