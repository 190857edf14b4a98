"""A trainer takes the ranks' modules for replicas: it broadcasts and saves the module of rank 0. These functions keep
the layers that are each rank's own."""

from __future__ import annotations

import contextlib
import warnings
from collections.abc import Iterator, Mapping, Sequence
from typing import Optional

import torch
import torch.distributed as dist

from .._checks.replicas import gather_json, has_plain_memory, with_fingerprints
from .._core.process_groups import Blobs
from .._torch.islands import unwrapped
from .._torch.layers import Tensors
from .._torch.selection import shared_among
from .._torch.trees import pack, unpack


class LocalLayers:
    """local: the names of parameters, buffers and layers, as for `Outer`."""

    def __init__(self, module: torch.nn.Module, local: Sequence[str]) -> None:
        self._module = unwrapped(module)
        self._local = local

    @contextlib.contextmanager
    def kept(self) -> Iterator[None]:
        """Around a broadcast of the module."""
        own = {name: each.detach().to("cpu", copy=True) for name, each in self.tensors().items()}
        yield
        self._write(own)

    def tensors(self) -> Tensors:
        named = [*self._module.named_parameters(), *self._module.named_buffers()]
        shared = shared_among(self._module, self._local, named)
        return {name: each for name, each in named if name not in shared and has_plain_memory(each)}

    def within(self, state: Mapping[str, torch.Tensor]) -> Tensors:
        """The local entries of a `state_dict` of the module, or of a copy of the module."""
        ids = set(map(id, self.tensors().values()))
        names = (name for name, each in self._module.state_dict(keep_vars=True).items() if id(each) in ids)
        return {name: state[name] for name in names if name in state}

    def restore(self, saved: Optional[Sequence[Tensors]]) -> None:
        """After the module has been loaded from a checkpoint. saved: what `gather` has returned, if that is known."""
        rank, names = _place()[0], list(self.tensors())
        saved = saved or [{}]  # The module has the layers of rank 0.
        self._write(own_among(saved))
        if names and rank >= len(saved):
            warnings.warn(
                f"gossamer: the checkpoint has no local layers of rank {rank}, so that rank goes on with the "
                f"'{names[0]}' of rank {rank % len(saved)}",
                RuntimeWarning,
                stacklevel=2,
            )

    def _write(self, values: Mapping[str, torch.Tensor]) -> None:
        for name, tensor in self.tensors().items():
            if name in values and values[name].shape == tensor.shape:  # A buffer may be a cache of any length.
                with torch.inference_mode(tensor.is_inference()):
                    tensor.detach().copy_(values[name])


def gather(own: Tensors, *, saves: bool) -> list[Tensors]:
    """Collective. Ranks that save a checkpoint get the tensors of all ranks, by rank. Other ranks get an empty list.
    Tensors that all ranks have alike, such as a frozen base, are left out: the trainer's own checkpoint is right for
    these."""
    size = _place()[1]
    if size == 1:
        return [{}] if saves else []
    ranks, marks = Blobs(), with_fingerprints(own)
    savers, everybodys = zip(*gather_json(ranks, [saves, marks]))
    mine = pack({name: own[name] for name in own if any(theirs.get(name) != marks[name] for theirs in everybodys)})
    return [unpack(blob) for root in range(size) if savers[root] for blob in ranks.gather(mine, root)]


def own_among(saved: Sequence[Tensors]) -> Tensors:
    """This rank's part of what `gather` has returned, perhaps on fewer ranks."""
    return saved[_place()[0] % len(saved)]


def _place() -> tuple[int, int]:
    """This process's rank, and the number of ranks."""
    return (dist.get_rank(), dist.get_world_size()) if dist.is_available() and dist.is_initialized() else (0, 1)
