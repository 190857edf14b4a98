"""How far the training of a group has come."""

from __future__ import annotations

import dataclasses
import secrets
import struct
from collections.abc import Mapping
from typing import Any

from .._core.communicator import Comm

PROGRESS = "progress of the group"  # a key of a Group's state


@dataclasses.dataclass
class Progress:
    """All members have the same."""

    steps: int = 0  #: given to the program so far
    stop: int = 0  #: steps in all
    first_batch: int = 0  #: what the library's batch 0 stands for, after earlier jobs and short steps
    next_batch: int = 0  #: the batch numbers from this one on have not been given out
    local_steps: int = 0  #: counted for `every=` since the outer steps began
    owes_flush: bool = False  #: the outer steps begin anew, and the next exchange is their first flush

    def saved(self) -> dict[str, int]:
        """A checkpoint has -1 local steps in place of `owes_flush`."""
        fields = dataclasses.asdict(self)
        if fields.pop("owes_flush"):
            fields["local_steps"] = -1
        return fields

    @classmethod
    def restored(cls, saved: Mapping[str, int]) -> Progress:
        fields: dict[str, Any] = {**saved, "local_steps": max(saved["local_steps"], 0)}
        return cls(**fields, owes_flush=saved["local_steps"] < 0)


class KeptProgress:
    """A Progress in kept memory. The block has less than 64 bytes, so that it comes whole from one member."""

    _LAYOUT = struct.Struct("<6q?")

    def __init__(self, comm: Comm) -> None:
        self._writer = secrets.randbits(63)  # tells this process's block from that of another
        self._block = bytearray(self._LAYOUT.size)
        comm.keep("progress", self._block)

    def offer(self, progress: Progress) -> None:
        self._LAYOUT.pack_into(self._block, 0, self._writer, *dataclasses.astuple(progress))

    def taken(self) -> Progress | None:
        """The members' progress, if the library has filled the kept memory since `offer`."""
        writer, *fields = self._LAYOUT.unpack(self._block)
        return None if writer == self._writer else Progress(*fields)
