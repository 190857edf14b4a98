"""Running statistics that fit the weights of a flush.

Each rank's statistics belong to its own weights of the last steps. The mean of the ranks' weights, and the outer step
beyond that mean, give other activations. So the ranks measure these on their last batches, and pool what they find.
"""

from __future__ import annotations

import contextlib
import functools
from typing import Any, Callable, Optional

import torch
from torch.nn.modules.batchnorm import SyncBatchNorm, _BatchNorm

from .._checks.replicas import has_values, real
from .last_calls import LastCalls
from .load_hook import LoadHook
from .selection import Selection

Mean = Callable[[torch.Tensor], torch.Tensor]  # over the ranks


def _sums_of(count: int, mean: torch.Tensor, variance: torch.Tensor) -> Optional[torch.Tensor]:
    """A column for each channel: the count, the sum and the sum of the squares. None if these are not finite."""
    mean, variance = (real(each).to("cpu", torch.float64) for each in (mean, variance))
    sums = count * torch.stack([torch.ones_like(mean), mean, variance + mean.square()])
    return sums if sums.isfinite().all() else None


def _are_equal(one: torch.Tensor, other: torch.Tensor) -> bool:
    return torch.equal(one, other.to(one))


class BatchNorms:
    """The batch norms whose statistics the ranks share. in_island: whether other ranks take part in a forward pass."""

    def __init__(self, module: torch.nn.Module, selection: Selection, in_island: bool) -> None:
        self._in_island = in_island
        self._module = module
        self._selection = selection
        self._last_calls = LastCalls(module)
        self._settled: dict[Any, torch.Tensor] = {}  # each layer's running mean after its last load or flush
        self._swapped: dict[Any, tuple[torch.Tensor, torch.Tensor]] = {}  # both means before the last load
        self._hooks: list[Any] = []

    def watch(self) -> None:
        """Whenever the layers may have changed."""
        norms = self._norms()
        self._settled = {each: self._settled.get(each, each.running_mean).clone() for each in norms}
        # A replay must not make collectives, since another rank may fail in its own replay.
        is_parallel = self._in_island or any(isinstance(each, SyncBatchNorm) for each in self._module.modules())
        self._last_calls.watch([] if is_parallel else norms)
        self._remove_hooks()
        for norm in norms:
            named = functools.partial(lambda each: [("running_mean", each.running_mean)], norm)
            hook = LoadHook(named, functools.partial(self._see_load, norm))
            self._hooks.append(norm._register_load_state_dict_pre_hook(hook))

    def close(self) -> None:
        self._last_calls.close()
        self._remove_hooks()

    def end_step(self) -> None:
        self._last_calls.end_step()

    def settle(self) -> None:
        """Says that the present statistics fit the weights."""
        self._settled = {each: each.running_mean.clone() for each in self._settled}
        self._swapped = {}

    def refresh(self, mean_of: Mean) -> None:
        """Collective, if there are such layers. Leaves a layer alone that no rank has trained since it was settled."""
        norms = list(self._settled)
        if not norms:
            return
        is_trained = {each: not _are_equal(each.running_mean, self._settled[each]) for each in norms}
        replayed = self._replayed([each for each in norms if is_trained[each]])
        flags = torch.tensor([[is_trained[each], is_trained[each] and each not in replayed] for each in norms])
        own: dict[Any, torch.Tensor] = {}
        for norm, (is_stale, lacks_replay) in zip(norms, mean_of(flags).gt(0).tolist()):
            if is_stale:
                sums = _sums_of(1, norm.running_mean, norm.running_var) if lacks_replay else replayed.get(norm)
                nothing = torch.zeros(3, norm.num_features, dtype=torch.float64, device="cpu")
                own[norm] = sums if is_trained[norm] and sums is not None else nothing
        if not own:
            return
        pooled = mean_of(torch.cat(list(own.values()), dim=1)).split([each.num_features for each in own], dim=1)
        for norm, (count, total, squares) in zip(own, pooled):
            if count.all():
                real(norm.running_mean).copy_(total / count)
                real(norm.running_var).copy_((squares / count - (total / count).square()).clamp(min=0))

    def _norms(self) -> list[Any]:
        shared = set(map(id, self._selection.shared(self._module.named_buffers()).values()))
        norms = (each for each in self._module.modules() if isinstance(each, _BatchNorm))
        return [each for each in norms if id(each.running_mean) in shared and has_values(each.running_mean)]

    def _replayed(self, norms: list[Any]) -> dict[Any, torch.Tensor]:
        """What these layers get in the last calls under the present weights. A batch with NaN does not count."""
        found: dict[Any, torch.Tensor] = {}

        def add(norm: Any, arguments: tuple[torch.Tensor, ...]) -> None:
            values = arguments[0].to(torch.promote_types(arguments[0].dtype, torch.float32))
            variance, mean = torch.var_mean(values, [0, *range(2, values.dim())])
            sums = _sums_of(values.numel() // values.shape[1], mean, variance)
            if norm.training and sums is not None:
                found[norm] = found.get(norm, 0) + sums

        with contextlib.ExitStack() as hooks:
            for norm in norms:
                hooks.callback(norm.register_forward_pre_hook(add).remove)
            try:
                if norms:
                    self._last_calls.replay()
            except Exception:  # The forward pass may need gradients, or anything else of the program's loop.
                return {}
        return found

    def _see_load(self, norm: Any, present: torch.Tensor, values: torch.Tensor) -> None:
        """A program may swap other weights in for a validation, and then put its own back."""
        swapped, settled = self._swapped.get(norm), self._settled[norm]
        if swapped and _are_equal(present, settled) and _are_equal(swapped[0], values):
            self._settled[norm] = self._swapped.pop(norm)[1]
        elif has_values(values) and not _are_equal(present, values):
            self._swapped[norm], self._settled[norm] = (present.clone(), settled), values.to(present, copy=True)

    def _remove_hooks(self) -> None:
        while self._hooks:
            self._hooks.pop().remove()
