"""Horovod's calls for PyTorch: import this module as `hvd` (docs/horovod.md)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NoReturn

import torch

from ..._core.errors import refuse
from ..._torch.trees import pack, unpack
from .. import _job, _missing
from .._job import *  # noqa: F403
from .._torch_collectives import *  # noqa: F403
from .._torch_collectives import broadcast_async_, synchronize
from .._torch_optimizer import DistributedOptimizer as DistributedOptimizer
from . import mpi_ops as mpi_ops

# ruff: noqa: F405 (most of these names come from the imports by *)
__all__ = [
    "Average", "Compression", "DistributedOptimizer", "HorovodInternalError", "Max", "Min", "ProcessSet", "Product",
    "Sum", "add_process_set", "allgather", "allgather_async", "allgather_object", "allreduce", "allreduce_",
    "allreduce_async", "allreduce_async_", "barrier", "broadcast", "broadcast_", "broadcast_async", "broadcast_async_",
    "broadcast_object", "broadcast_optimizer_state", "broadcast_parameters", "ccl_built", "cross_rank", "cross_size",
    "cuda_built", "ddl_built", "global_process_set", "gloo_built", "gloo_enabled", "grouped_allgather",
    "grouped_allgather_async", "grouped_allreduce", "grouped_allreduce_", "grouped_allreduce_async",
    "grouped_allreduce_async_", "grouped_reducescatter", "grouped_reducescatter_async", "init", "is_homogeneous",
    "is_initialized", "join", "local_rank", "local_size", "mpi_built", "mpi_enabled", "mpi_ops",
    "mpi_threads_supported", "nccl_built", "poll", "rank", "reducescatter", "reducescatter_async", "remove_process_set",
    "rocm_built", "shutdown", "size", "sparse_allreduce_async", "synchronize",
]  # fmt: skip


def broadcast_parameters(params: Any, root_rank: int, process_set: _job.ProcessSet = _job.global_process_set) -> None:
    """Gives all ranks the tensors of `root_rank`, in place.

    params: a model's state_dict(), named_parameters() or parameters().
    """
    if process_set.included() is False:
        return
    pairs = params.items() if isinstance(params, Mapping) else params
    named = [each if isinstance(each, tuple) else (None, each) for each in pairs]
    tensors = [(name, tensor) for name, tensor in named if isinstance(tensor, torch.Tensor)]
    for handle in [broadcast_async_(tensor, root_rank, name, process_set) for name, tensor in tensors]:
        synchronize(handle)


def broadcast_optimizer_state(
    optimizer: Any, root_rank: int, model: Any = None, process_set: _job.ProcessSet = _job.global_process_set
) -> None:
    """Gives all ranks the optimiser's state on `root_rank`: moments, counters and learning rates. The optimiser's
    `param_groups`, its `state` and the tensors in them stay the same objects.

    model: is accepted as in Horovod, and not needed.
    """
    if isinstance(optimizer, torch.optim.LBFGS):
        refuse("the state of torch.optim.LBFGS cannot be broadcast")
    if process_set.included() is False:
        return
    root, own = process_set.place_of(root_rank), optimizer.state_dict()
    mine = pack(own) if _job.rank() == root_rank else b""
    call = process_set.post("broadcast_optimizer_state", None, f"from rank {root_rank}", lambda c: c.allgather(mine))
    blob = call.wait()[root]
    if _job.rank() != root_rank:
        _load_in_place(optimizer, unpack(blob, own))


def _load_in_place(optimizer: Any, saved: Mapping[str, Any]) -> None:
    """load_state_dict makes new objects, while wrappers such as Lookahead and compiled schedules keep the old ones.
    The optimiser may itself be such a wrapper."""
    inner = [value for value in vars(optimizer).values() if isinstance(value, torch.optim.Optimizer)]
    places = [(each, key) for each in (optimizer, *inner) for key in ("param_groups", "state") if key in vars(each)]
    before = [getattr(each, key) for each, key in places]
    optimizer.load_state_dict(saved)
    for (each, key), old in zip(places, before):
        setattr(each, key, _refilled(old, getattr(each, key)))


def _refilled(old: Any, new: Any) -> Any:
    """Returns `old` with the contents of `new` where it can hold them, and otherwise `new`."""
    if old is new:
        return old
    if isinstance(old, dict) and isinstance(new, dict):
        contents = {key: _refilled(old.get(key), value) for key, value in new.items()}
        old.clear()
        old.update(contents)
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        old[:] = map(_refilled, old, new)
    elif torch.is_tensor(old) and torch.is_tensor(new) and (old.shape, old.dtype) == (new.shape, new.dtype):
        old.detach().copy_(new)
    else:
        return new
    return old


def __getattr__(name: str) -> NoReturn:
    _missing.lacks(__name__, name)
