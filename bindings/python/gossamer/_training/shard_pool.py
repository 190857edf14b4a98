"""Sharded tensors for calls that have no names, such as those of torch.distributed."""

from __future__ import annotations

import collections
import itertools
from collections.abc import Sequence
from typing import Any

from .._core.arrays import view
from .._core.communicator import Comm, ShardedTensor

_KEPT = 64  # So many tensors stay registered.


class ShardPool:
    """Registers a tensor for each kind of call, and uses it again for the next call of that kind. All ranks must ask
    for the same tensors in the same order, and make one call at a time."""

    def __init__(self, comm: Comm) -> None:
        self._comm = comm
        self._numbers = itertools.count()
        self._tensors: collections.OrderedDict[Any, ShardedTensor] = collections.OrderedDict()  # The oldest is first.

    def take(self, like: Any, rows: Sequence[int], codec: str) -> ShardedTensor:
        """Returns the tensor for an array like this one. `rows` is by rank."""
        form = view(like, written=False)
        kind = form.dtype, form.shape, tuple(rows), codec
        if kind not in self._tensors:
            name = f"shards {next(self._numbers)}"
            own = rows[self._comm.rank]
            self._tensors[kind] = self._comm.sharded_tensor(name, like, rows=own, codec=_without_memory(codec))
        self._tensors.move_to_end(kind)
        if len(self._tensors) > _KEPT:
            self._tensors.popitem(last=False)[1].close()
        return self._tensors[kind]


def _without_memory(codec: str) -> str:
    """The calls on a tensor belong to different arrays, so one array must not get the residual of another."""
    if codec == "auto":
        return "identity"
    name, _, keys = codec.partition(":")
    kept = [key for key in keys.split(",") if key and not key.startswith(("ef=", "dense_calls="))]
    return f"{name}:{','.join([*kept, 'ef=off'])}"
