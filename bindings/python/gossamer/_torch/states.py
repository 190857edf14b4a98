"""States as tensors, which `torch.save` writes right from their memory.

`torch.distributed.checkpoint` loads into the keys and the sizes of the state that it is given. But the size of our
states depends on the steps and the ranks that made them. Only the planner sees both the state and the checkpoint, and
it has no hook. So the default planner gets a first step, which touches nothing but the tensors that are marked here.
"""

from __future__ import annotations

import functools
import sys
import weakref
from collections.abc import Iterator
from typing import Any

import torch

from .._core.states import ask_for_huge_pages
from .._training import migrate

_marked: weakref.WeakValueDictionary[int, torch.Tensor] = weakref.WeakValueDictionary()  # by their ids


def tensor_room(size: int) -> torch.Tensor:
    tensor = torch.empty(size, dtype=torch.uint8, device="cpu")
    ask_for_huge_pages(tensor.data_ptr(), size)
    return marked(tensor)


def marked(tensor: torch.Tensor) -> torch.Tensor:
    """Returns the tensor. A program that has not imported `torch.distributed.checkpoint` keeps PyTorch as it is."""
    _marked[id(tensor)] = tensor
    if planners := getattr(sys.modules.get("torch.distributed.checkpoint"), "DefaultLoadPlanner", None):
        _add_first_step(planners)
    return tensor


@functools.cache
def _add_first_step(planners: Any) -> None:
    set_up = planners.set_up_planner

    @functools.wraps(set_up)
    def set_up_planner(planner: Any, state_dict: Any, *arguments: Any, **named: Any) -> None:
        metadata = arguments[0] if arguments else named.get("metadata")
        saved = {} if metadata is None else metadata.state_dict_metadata
        for prefix, state in _dicts_in(state_dict, ""):
            if ours := [key for key, each in state.items() if id(each) in _marked]:
                theirs = {path.removeprefix(prefix): each for path, each in saved.items() if path.startswith(prefix)}
                migrate.fit_keys(state, ours, theirs, tensor_room)
                for key, each in state.items():
                    if id(each) in _marked and each.dtype == torch.uint8 and hasattr(theirs.get(key), "size"):
                        each.set_(each.new_empty(theirs[key].size))
        set_up(planner, state_dict, *arguments, **named)

    planners.set_up_planner = set_up_planner


def _dicts_in(tree: object, prefix: str) -> Iterator[tuple[str, dict[Any, Any]]]:
    """Yields each dict after its path. The keys of a checkpoint are such paths, with dots."""
    if isinstance(tree, dict):
        yield prefix, tree
    for key, each in tree.items() if isinstance(tree, dict) else enumerate(tree) if isinstance(tree, list) else ():
        yield from _dicts_in(each, f"{prefix}{key}.")
