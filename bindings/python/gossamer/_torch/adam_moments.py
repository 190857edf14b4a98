"""The second moments of PyTorch's Adam, and of the optimisers that keep them under the same name."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import torch

from .._checks.replicas import real, reals
from .._core.arrays import FLOATS, type_name
from .._training.shared_moments import Found, SecondMoments
from .layers import Tensors
from .optimisers import Optimisers
from .selection import Selection
from .vectors import Masters, sides_of

_MOMENTS, _LARGEST_MOMENTS = "exp_avg_sq", "max_exp_avg_sq"  # AMSGrad divides by the latter.
_TYPES = {getattr(torch, name): name for name in FLOATS}  # those that the library takes

State = Mapping[str, Any]
Written = dict[str, dict[str, str]]  # For each parameter's name, the types of its moments by their keys.


def _is_adam(group: State) -> bool:
    return "betas" in group and "eps" in group


def _are_like(moments: torch.Tensor, parameter: torch.Tensor) -> bool:
    """Of real tensors. Moments of a projection, or of 8 bits, stay each rank's own."""
    return type(moments) is torch.Tensor and moments.dtype in _TYPES and moments.shape == parameter.shape


class AdamMoments(SecondMoments):
    """masters: has the master weights during each exchange."""

    def __init__(self, optimisers: Optimisers, selection: Selection, masters: Masters) -> None:
        self._optimisers = optimisers
        self._selection = selection
        self._masters = masters
        self._has_searched = False
        self.written: Written = {}  #: An island clears it when its replicas have got these moments.

    def find_optimisers(self) -> None:
        if not (self._has_searched or self._optimisers.named):
            self._optimisers.find_owners(self._selection.wanted().values())
            self._has_searched = True

    def are_kept(self) -> bool:
        return any(_is_adam(group) for optimiser in self._optimisers for group in optimiser.param_groups)

    def sides(self) -> list[tuple[int, int]]:
        return [sides_of(each, splits_stacks=False)[0] for each in self._selection.parameters.values()]

    def each(self, *, writes: bool) -> Iterator[Found]:
        parameters = self._selection.parameters
        weights, states = reals(parameters.values()), self._states(parameters.values())
        for number, (name, weight, (state, group)) in enumerate(zip(parameters, weights, states)):
            moments = state.get(_MOMENTS)
            if not isinstance(moments, torch.Tensor):
                continue
            if type(moments) is not torch.Tensor or moments.dtype not in _TYPES or moments.requires_grad:
                moments = real(moments)  # It may be complex or sharded. Plain moments are spared a new object.
            if not _are_like(moments, weight):
                continue
            before = moments.clone() if writes and _LARGEST_MOMENTS in state else None
            values = moments if moments.is_cpu and moments.is_contiguous() else moments.to("cpu").contiguous()
            dtype = _TYPES[moments.dtype]
            correction = 1 - float(group["betas"][1]) ** float(state.get("step", group.get("step", torch.inf)))
            yield number, values.data_ptr(), dtype, values.numel(), correction
            if not writes:
                continue
            if values is not moments:
                moments.copy_(values)
            written = self.written[name] = {_MOMENTS: dtype}
            if before is not None:
                largest = real(state[_LARGEST_MOMENTS])
                largest.copy_(torch.where(moments < before, largest * (moments / before), largest.maximum(moments)))
                written[_LARGEST_MOMENTS] = type_name(largest.dtype)

    def counterparts(self, written: Written) -> Iterator[torch.Tensor]:
        """This rank's tensors for those that another replica has written. An optimiser may spread its state over the
        replicas, so some may be stand-ins."""
        self.find_optimisers()
        present: Tensors = self._selection.present()
        for name, (state, _) in zip(written, self._states(present[name] for name in written)):
            for key, dtype in written[name].items():
                yield real(state[key]) if key in state else real(present[name]).to(getattr(torch, dtype), copy=True)

    def _states(self, parameters: Iterable[torch.Tensor]) -> list[tuple[State, State]]:
        """Each parameter's state and group. They may be empty."""
        owners = {
            id(each): (state, group)
            for optimiser in self._optimisers
            for group in filter(_is_adam, optimiser.param_groups)
            for each in group["params"]
            if (state := optimiser.state.get(each)) is not None
        }
        return [owners.get(id(each)) or owners.get(id(self._masters.get(id(each))), ({}, {})) for each in parameters]
