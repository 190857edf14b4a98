"""What follows from the device of a module's parameters."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import torch

from .._core.communicator import Comm
from .._core.config import with_defaults
from .._core.devices import is_nvidia, on_device


def device_of(tensors: Iterable[torch.Tensor]) -> torch.device:
    """The first accelerator that has any of the tensors, and otherwise the processor."""
    return next((each.device for each in tensors if not (each.is_cpu or each.is_meta)), torch.device("cpu"))


def make_room(device: torch.device) -> None:
    """Before the library allocates device memory. PyTorch's cache may hold all memory that is not in use."""
    if is_nvidia(device):
        with on_device(device):
            torch.cuda.empty_cache()


def comm_for(device: torch.device, config: str, group: Any) -> Comm:
    """Collective. NCCL takes the current device, both in a process group and under inside=nccl."""
    with on_device(device):
        return Comm(config if is_nvidia(device) else with_defaults(config, device="host"), group)
