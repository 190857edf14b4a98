"""Distributed checkpoints whose keys are those of earlier versions.

`torch.distributed.checkpoint` loads exactly the keys of the state that it is to fill, and fails if the checkpoint lacks
one. No state can have the keys of all versions, and PyTorch has no hook for that. Only its planner sees both the state
and the checkpoint. So the default planner gets a first step, which changes nothing but the keys of Gossamer's states.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Collection, Iterator
from typing import Any

import torch

from .._core.pickles import NO_STATE
from .._training.local_steps import ABOUT, BEGINS_ANEW, IS_COMMON
from .module_weights import VECTORS

_EARLIER_KEY = "_gossamer_earlier_key"  # an attribute of tensors


@functools.cache
def accept_earlier_keys() -> None:
    """To be called before a state is given to the program."""
    try:
        from torch.distributed.checkpoint import DefaultLoadPlanner
    except ImportError:  # PyTorch 1.13, or a build without torch.distributed
        return
    set_up = DefaultLoadPlanner.set_up_planner

    @functools.wraps(set_up)
    def set_up_planner(planner: Any, state_dict: Any, *arguments: Any, **named: Any) -> None:
        metadata = arguments[0] if arguments else named.get("metadata")
        saved = {} if metadata is None else metadata.state_dict_metadata
        earlier = []
        for prefix, state in _dicts_in(state_dict, ""):
            _fit_tensors(state, prefix, saved)
            if _fit_outer_steps(state, prefix, saved):
                earlier.append(state)
        set_up(planner, state_dict, *arguments, **named)
        for state in earlier:  # The planner has listed the keys that it loads.
            state[IS_COMMON] = NO_STATE

    DefaultLoadPlanner.set_up_planner = set_up_planner  # type: ignore[method-assign]


def with_earlier_key(tensor: torch.Tensor, key: str) -> torch.Tensor:
    """Returns the tensor, which takes this key if a checkpoint has only this one."""
    accept_earlier_keys()
    setattr(tensor, _EARLIER_KEY, key)
    return tensor


def _dicts_in(tree: object, prefix: str) -> Iterator[tuple[str, dict[Any, Any]]]:
    """Yields each dict after its path. The keys of a checkpoint are such paths, with dots."""
    if isinstance(tree, dict):
        yield prefix, tree
    for key, each in tree.items() if isinstance(tree, dict) else enumerate(tree) if isinstance(tree, list) else ():
        yield from _dicts_in(each, f"{prefix}{key}.")


def _fit_tensors(state: dict[Any, Any], prefix: str, saved: Collection[str]) -> None:
    for key, each in list(state.items()):
        earlier = vars(each).get(_EARLIER_KEY) if isinstance(each, torch.Tensor) else None
        if earlier is not None and f"{prefix}{key}" not in saved and prefix + earlier in saved:
            state[earlier] = state.pop(key)


def _fit_outer_steps(state: dict[Any, Any], prefix: str, saved: Collection[str]) -> bool:
    """Gives a state of outer steps or gossip the checkpoint's keys. Returns whether these are from before ABOUT."""
    if ABOUT not in state:
        return False
    theirs = list(filter(_is_of_outer_steps, (path.removeprefix(prefix) for path in saved if path.startswith(prefix))))
    if theirs and set(theirs) != set(filter(_is_of_outer_steps, state)):
        for key in list(filter(_is_of_outer_steps, state)):
            del state[key]
        state.update(dict.fromkeys(theirs, NO_STATE))
    return bool(theirs) and ABOUT not in theirs


def _is_of_outer_steps(key: object) -> bool:
    return key in (ABOUT, BEGINS_ANEW) or re.match(rf"{VECTORS}( \d+)? of ", str(key)) is not None
