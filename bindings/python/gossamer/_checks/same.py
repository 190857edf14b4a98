"""Whether ranks begin with the same model. Averaged gradients never bring different ones together."""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterable, Mapping
from typing import Any

from .._core.communicator import Comm
from .._core.errors import Error, Status


def gather_json(comm: Comm, value: Any) -> list[Any]:
    """Collective. The values of all ranks, by rank. Numbers of NumPy and of frameworks arrive as Python's."""
    mine = json.dumps(value, default=lambda number: number.tolist() if hasattr(number, "tolist") else int(number))
    return [json.loads(each) for each in comm.allgather(mine.encode())]


def broadcast_state(comm: Comm, state: Mapping[str, bytes], root: int) -> dict[str, bytes]:
    """Collective. Returns the `state` of rank `root`."""
    sizes = gather_json(comm, {name: len(each) for name, each in state.items()})[root]
    rooms = {name: bytearray(state[name] if comm.rank == root else size) for name, size in sizes.items()}
    return {name: bytes(comm.broadcast(room, root)) for name, room in rooms.items()}


def checksum(buffers: Iterable[Any]) -> int:
    """Of all bytes, in 32 bits."""
    value = 0
    for buffer in buffers:
        value = zlib.crc32(buffer, value)
    return value


def expect_all_or_none_weighted(comm: Comm, weighted: bool) -> None:
    """Collective. A weighted average matches no plain all-reduce, so such ranks would wait for each other."""
    everybodys = gather_json(comm, bool(weighted))
    if any(everybodys) and not all(everybodys):
        raise Error(
            Status.MISMATCH,
            f"rank {everybodys.index(True)} has weighted=True, and rank {everybodys.index(False)} has not: pass "
            "weighted=True on all ranks. A rank without samples then gives the weight 0",
        )


def expect_same_layout(comm: Comm, layout: Mapping[str, str]) -> None:
    """Collective. layout: the type and shape of each trained weight, by its name. Names are not compared, since Keras
    numbers the names of layers through the whole process."""
    everybodys = gather_json(comm, list(layout.items()))
    for rank, theirs in enumerate(everybodys):
        if [form for _, form in theirs] == [form for _, form in everybodys[0]]:
            continue
        first, other = ([f"'{name}' of {form}" for name, form in each] for each in (everybodys[0], theirs))
        pairs = zip([*first, "nothing more"], [*other, "nothing more"])
        mine, other_one = next(pair for pair in pairs if pair[0] != pair[1])
        raise Error(
            Status.MISMATCH,
            f"rank 0 trains {mine} where rank {rank} trains {other_one}: build the same model on all ranks, and "
            "freeze, unfreeze, replace or cast its layers in the same step",
        )


def bytes_of(tensor: Any) -> bytearray:
    """Of a tensor of PyTorch's, of any type and on any device."""
    import torch

    values = tensor.detach().reshape(-1).cpu().contiguous()
    copy = bytearray(values.numel() * values.element_size())
    if copy:
        torch.frombuffer(copy, dtype=values.dtype).copy_(values)
    return copy
