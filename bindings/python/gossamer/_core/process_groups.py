"""Bytes between the ranks of a process group of PyTorch's. That group's calls for objects would send pickles."""

from __future__ import annotations

import ctypes
import sys
from typing import Any


class Blobs:
    """All methods are collective. Under NCCL they use the current device.

    group: a process group, or a backend of Gloo's. None stands for the group of all ranks.
    """

    def __init__(self, group: Any = None) -> None:
        self._torch: Any = sys.modules["torch"]
        self._dist = self._torch.distributed
        self._group = self._dist.group.WORLD if group is None else group
        self._device = self._kind_of_device()

    def allgather_alike(self, mine: bytes) -> list[bytes]:
        """The blobs of all ranks, by rank. They have the same length."""
        rooms = self._rooms(self._group.size(), len(mine))
        self._group.allgather([list(rooms)], [self._padded(mine, len(mine))]).wait()
        return [_bytes_in(each, len(mine)) for each in rooms.cpu()]

    def allgather(self, mine: bytes) -> list[bytes]:
        """The blobs of all ranks, by rank."""
        lengths = self._lengths(mine)
        return [each[:length] for each, length in zip(self.allgather_alike(mine.ljust(max(lengths))), lengths)]

    def gather(self, mine: bytes, root: int) -> list[bytes]:
        """The blobs of all ranks on the rank `root` of the job, and an empty list on the others."""
        lengths = self._lengths(mine)
        rooms = list(self._rooms(len(lengths), max(lengths))) if self._dist.get_rank() == root else []
        self._dist.gather(self._padded(mine, max(lengths)), rooms or None, root, self._group)
        return [_bytes_in(each.cpu(), length) for each, length in zip(rooms, lengths)]

    def of_first_rank(self, mine: bytes) -> bytes:
        """The blob of the group's rank 0."""
        length = self._lengths(mine)[0]
        room = self._padded(mine[:length], length)
        self._dist.broadcast(room, self._dist.get_global_rank(self._group, 0), self._group)
        return _bytes_in(room.cpu(), length)

    def _lengths(self, mine: bytes) -> list[int]:
        return [int.from_bytes(each, "little") for each in self.allgather_alike(len(mine).to_bytes(8, "little"))]

    def _rooms(self, count: int, length: int) -> Any:
        """A row for each blob. No row is empty, since not every backend takes empty tensors."""
        with self._torch.inference_mode(False):  # Gloo writes on a thread of its own.
            return self._torch.zeros(count, max(length, 1), dtype=self._torch.uint8, device=self._device)

    def _padded(self, blob: bytes, length: int) -> Any:
        with self._torch.inference_mode(False):
            memory = bytearray(blob.ljust(max(length, 1)))
            return self._torch.frombuffer(memory, dtype=self._torch.uint8).to(self._device)

    def _kind_of_device(self) -> str:
        if isinstance(self._group, getattr(self._dist, "ProcessGroupGloo", ())):
            return "cpu"
        if not hasattr(self._group, "_device_types"):  # before PyTorch 2.1
            return "cuda" if self._dist.get_backend(self._group) == "nccl" else "cpu"
        kinds = [each.type for each in self._group._device_types]
        return "cpu" if "cpu" in kinds or not kinds else kinds[0]


def _bytes_in(tensor: Any, length: int) -> bytes:
    return bytes((ctypes.c_char * length).from_address(tensor.data_ptr()))
