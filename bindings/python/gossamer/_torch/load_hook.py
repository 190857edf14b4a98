"""A hook that sees what `load_state_dict` is about to write."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Callable

import torch


class LoadHook:
    """Shows `see` each of the `named` tensors of one module with its new values."""

    def __init__(
        self,
        named: Callable[[], Iterable[tuple[str, torch.Tensor]]],
        see: Callable[[torch.Tensor, torch.Tensor], None],
    ) -> None:
        self._named = named
        self._see = see

    def __call__(self, state: Mapping[str, Any], prefix: str, *_: Any) -> None:
        for name, tensor in self._named():
            values = state.get(prefix + name)
            if isinstance(values, torch.Tensor) and values.shape == tensor.shape:
                self._see(tensor, values)

    def __reduce__(self) -> tuple[Any, ...]:
        # A copy of the module, or a pickled one, gets a hook that does nothing and needs no Gossamer.
        return getattr, ("", "format")
