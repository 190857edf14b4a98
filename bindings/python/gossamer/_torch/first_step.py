"""Checks that what a program has loaded fits together, before the first step builds on it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import torch

from .._core.communicator import Comm
from .._core.errors import refuse
from .module_weights import ModuleWeights
from .moments import mend_loaded_moments
from .optimisers import parameters_of
from .step_hook import StepHook

OTHER_WEIGHTS = (
    "has other weights than when the state of the outer steps was saved, and the outer momentum would take the "
    "difference for training. Load the module from the same checkpoint. To go on from these weights without that "
    "momentum, call reset() on all ranks after loading the state"
)


class FirstStep:
    """A program loads its module, its optimiser and the outer steps in any order, and perhaps in place. Only when an
    optimiser is about to step is all loaded. So hooks wait for that moment, from `expect` until `end`."""

    def __init__(self, comm: Comm, weights: ModuleWeights) -> None:
        self._comm = comm
        self._weights = weights
        self._hooks: list[Any] = []
        self._checked: set[int] = set()  # the ids of optimisers
        # The outer steps have just started with a mean of equal weights, which may have rounded their last bits.
        self._before_start = {weights.checksum(): weights.shared_checksum}

    def expect(self) -> None:
        """When the training begins, and when it resumes."""
        self.close()
        self._checked.clear()
        if StepHook.is_possible():
            self._hooks = [StepHook(self._before_step)]
        else:  # In PyTorch 1.13 the backward pass is the last thing before the step that takes a hook.
            trained = self._weights.selection.trained().values()
            hook = torch.utils.hooks.unserializable_hook(lambda _: self._before_any_step())
            self._hooks = [each.register_hook(hook) for each in trained]

    def end(self) -> None:
        """Before a step is counted, and before a flush."""
        if self._hooks:
            self._check_weights()
            self.close()

    def close(self) -> None:
        while self._hooks:
            self._hooks.pop().remove()

    def _before_any_step(self) -> None:
        self._check_weights()
        for optimiser in self._weights.optimisers:
            self._before_step(optimiser)

    def _before_step(self, optimiser: torch.optim.Optimizer, *_: Any) -> None:
        if id(optimiser) in self._checked:
            return
        ours = {*map(id, self._weights.module.parameters()), *map(id, self._weights.optimisers.parameters())}
        if ours.isdisjoint(map(id, parameters_of(optimiser))):
            return
        mend_loaded_moments(optimiser, self._comm.size)
        # Before a load, PyTorch's get_state_dict makes the moments by a step with the learning rate 0.
        if any(group.get("lr") != 0 for group in optimiser.param_groups):
            self._check_weights()
            self._checked.add(id(optimiser))

    def _check_weights(self) -> None:
        saved = self._weights.loaded_about
        if not self._has_weights_of(saved):
            refuse(f"the module of rank {self._comm.rank} {OTHER_WEIGHTS}")
        is_foreign = "local_checksum" in saved and saved["rank"] != self._comm.rank and saved["steps"] > 0
        if is_foreign and saved["local_checksum"] == self._weights.local_checksum():
            refuse(
                f"the module of rank {self._comm.rank} has the '{self._weights.trained_alone()[0]}' of rank "
                f"{saved['rank']}, although local= names that parameter. Let each rank save and load its own local "
                "layers. To go on with these layers, call reset() on all ranks after loading the state"
            )
        self._weights.loaded_about = {}

    def _has_weights_of(self, saved: Mapping[str, Any]) -> bool:
        """The program may have changed the weights since it has loaded them, as by a step."""
        if "checksum" not in saved or saved["begins_anew"] or self._weights.have_changed():
            return True
        checksums = self._weights.checksum(), self._weights.snapshot_checksum()
        return any(saved["checksum"] in (each, self._before_start.get(each)) for each in checksums)
