"""Hooks before the steps of all optimisers, which any thread may add and remove."""

from __future__ import annotations

import importlib
from typing import Any, Callable

import torch

_register = getattr(importlib.import_module("torch.optim.optimizer"), "register_optimizer_step_pre_hook", None)
_hooks: dict[StepHook, Callable[[torch.optim.Optimizer], None]] = {}


class StepHook:
    """Calls `function(optimiser)` before each step, until `remove`. PyTorch's own hooks make a step fail if another
    thread adds or removes one meanwhile. So PyTorch gets a single hook, which stays."""

    def __init__(self, function: Callable[[torch.optim.Optimizer], None]) -> None:
        _hooks[self] = function

    @staticmethod
    def is_possible() -> bool:
        return _register is not None

    def remove(self) -> None:
        del _hooks[self]


def is_being_compiled() -> bool:
    """`torch.compile` traces hooks, too."""
    return hasattr(torch, "compiler") and hasattr(torch.compiler, "is_compiling") and torch.compiler.is_compiling()


def _before_step(optimiser: torch.optim.Optimizer, *_: Any) -> None:
    if not is_being_compiled():
        for function in _hooks.copy().values():
            function(optimiser)


if _register is not None:
    _register(_before_step)
