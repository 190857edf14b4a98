"""A trainer takes the ranks' modules for replicas: it broadcasts and saves the module of rank 0. These functions keep
the layers that are each rank's own."""

from __future__ import annotations

import contextlib
import warnings
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Optional

import torch
import torch.distributed as dist

from .._checks.replicas import has_plain_memory
from .._torch.islands import unwrapped
from .._torch.selection import Tensors, shared_among


class LocalLayers:
    """local: the names of parameters, buffers and layers, as for `Outer`."""

    def __init__(self, module: torch.nn.Module, local: Sequence[str]) -> None:
        self._module = unwrapped(module)
        self._local = local

    @contextlib.contextmanager
    def kept(self) -> Iterator[None]:
        """Around a broadcast of the module."""
        own = self._copy()
        yield
        self._write(own)

    def gather(self) -> list[Tensors]:
        """Collective. The layers of all ranks, by rank, for a checkpoint. The list is empty without local layers."""
        own = self._copy()
        if not own or _place()[1] == 1:
            return [own] if own else []
        everybodys: list[Any] = [None] * dist.get_world_size()
        dist.all_gather_object(everybodys, own)
        return everybodys

    def restore(self, saved: Optional[Sequence[Tensors]]) -> None:
        """After the module has been loaded from a checkpoint. saved: what `gather` has returned, if that is known."""
        rank, names = _place()[0], list(self._tensors())
        saved = saved or [{}]  # The module has the layers of rank 0.
        self._write(saved[rank % len(saved)])
        if names and rank >= len(saved):
            warnings.warn(
                f"gossamer: the checkpoint has no local layers of rank {rank}, so that rank goes on with the "
                f"'{names[0]}' of rank {rank % len(saved)}",
                RuntimeWarning,
                stacklevel=2,
            )

    def _tensors(self) -> Tensors:
        named = [*self._module.named_parameters(), *self._module.named_buffers()]
        shared = shared_among(self._module, self._local, named)
        return {name: each for name, each in named if name not in shared and has_plain_memory(each)}

    def _copy(self) -> Tensors:
        return {name: each.detach().to("cpu", copy=True) for name, each in self._tensors().items()}

    def _write(self, values: Mapping[str, torch.Tensor]) -> None:
        for name, tensor in self._tensors().items():
            if name in values and values[name].shape == tensor.shape:  # A buffer may be a cache of any length.
                with torch.inference_mode(tensor.is_inference()):
                    tensor.detach().copy_(values[name])


def _place() -> tuple[int, int]:
    """This process's rank, and the number of ranks."""
    return (dist.get_rank(), dist.get_world_size()) if dist.is_available() and dist.is_initialized() else (0, 1)
