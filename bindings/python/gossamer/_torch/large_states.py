"""Large states in the files of `torch.save`.

`torch.save` pickles bytes as text. That takes several copies in memory, and fails at 4 GiB. But it writes a tensor
right from the tensor's memory.
"""

from __future__ import annotations

import ctypes
import warnings
from collections.abc import Mapping
from typing import Any, SupportsIndex

import torch

_LEAST_BYTES = 1 << 27
_PROTOCOL_WITH_BYTES = 3


class _LargeState(bytes):
    """`torch.save` stores these bytes as a tensor. No file names this class."""

    def __reduce_ex__(self, protocol: SupportsIndex) -> Any:
        if int(protocol) >= _PROTOCOL_WITH_BYTES:
            return bytes, (bytes(memoryview(self)),)
        with warnings.catch_warnings():
            warnings.filterwarnings("ignore", "The given buffer is not writable")
            return torch.frombuffer(self, dtype=torch.uint8).__reduce_ex__(protocol)


def room_for_state(size: int) -> bytes:
    """New bytes for the library to fill."""
    return _LargeState(size) if size >= _LEAST_BYTES else bytes(size)


def with_bytes(state: Mapping[str, Any]) -> Mapping[str, bytes]:
    """The state as it was before `torch.save` and `torch.load`."""
    return {name: _bytes_in(each.cpu()) if _is_large_state(each) else each for name, each in state.items()}


def _is_large_state(value: object) -> bool:
    return isinstance(value, torch.Tensor) and value.dtype == torch.uint8 and value.is_contiguous()


def _bytes_in(tensor: torch.Tensor) -> bytes:
    return bytes((ctypes.c_char * tensor.numel()).from_address(tensor.data_ptr()))
