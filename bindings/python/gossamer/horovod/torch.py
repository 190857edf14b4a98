"""Horovod's calls for PyTorch (docs/horovod.md): import gossamer.horovod.torch as hvd"""

from __future__ import annotations

import io
from collections.abc import Mapping
from typing import Any, NoReturn

import torch

from .._errors import refuse
from . import _job
from ._job import *  # noqa: F403
from ._torch_collectives import *  # noqa: F403
from ._torch_collectives import broadcast_async_, synchronize
from ._torch_optimizer import DistributedOptimizer as DistributedOptimizer


def broadcast_parameters(params: Any, root_rank: int, process_set: _job.ProcessSet = _job.global_process_set) -> None:
    """params: a state_dict, or parameters with or without names."""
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
    """Moments, counters and rates."""
    if isinstance(optimizer, torch.optim.LBFGS):
        refuse("the state of torch.optim.LBFGS cannot be broadcast")
    if process_set.included() is False:
        return
    saved = io.BytesIO()
    if _job.rank() == root_rank:
        torch.save(optimizer.state_dict(), saved)
    blob = _job.broadcast_object(saved.getvalue(), root_rank, "optimizer", process_set)
    if _job.rank() != root_rank:
        optimizer.load_state_dict(torch.load(io.BytesIO(blob), map_location="cpu", weights_only=False))


def __getattr__(name: str) -> NoReturn:
    _job.lacks(__name__, name)
