"""Makes tensors of PyTorch alike on all ranks, and finds parameters that have drifted apart."""

from __future__ import annotations

import collections
import math
from collections.abc import Iterable, Iterator, Mapping
from typing import Optional

import torch

from .._core.communicator import Comm
from .._torch.vectors import real
from .same import bytes_of, checksum, gather_json

_BROADCAST_BYTES = 1 << 26  # small tensors travel together, since each broadcast takes round trips
#: By how much parameters may differ between ranks, relative to their norm: more than processors round differently.
_TOLERANCE = 1e-3


def is_check_due(step: int) -> bool:
    """Whether ranks compare their parameters in this step, counted from their first."""
    return step == 10 or step % 100 == 0


def has_plain_memory(tensor: torch.Tensor) -> bool:
    is_special = tensor.is_meta or tensor.is_quantized or hasattr(tensor, "to_local")
    return tensor.layout == torch.strided and not is_special


def form_of(tensor: torch.Tensor) -> str:
    return f"{' x '.join(map(str, tensor.shape)) or 'one'} {str(tensor.dtype).removeprefix('torch.')}"


def checksum_of(tensors: Iterable[torch.Tensor]) -> int:
    return checksum(map(bytes_of, tensors))


def share_tensors(comm: Comm, tensors: Mapping[str, torch.Tensor], root: int, takes: bool = True) -> bool:
    """Collective. On ranks that pass `takes`, tensors get the values that rank `root` has under the same name, type and
    shape. Only tensors with other checksums travel: a frozen model that all ranks have read from a file does not.
    Returns whether this rank has got any."""
    if comm.size == 1:
        return False
    shown = tensors if takes or comm.rank == root else {}
    everybodys = gather_json(comm, {name: [form_of(each), checksum_of([each])] for name, each in shown.items()})
    roots = everybodys[root]

    def lacks(rank: int, name: str) -> bool:
        theirs = everybodys[rank].get(name)
        return theirs is not None and theirs[0] == roots[name][0] and theirs[1] != roots[name][1]

    wanted = [name for name in roots if any(lacks(rank, name) for rank in range(comm.size))]
    if not wanted:
        return False
    sizes = gather_json(comm, {name: _size(tensors[name]) for name in wanted} if comm.rank == root else None)[root]
    for names in _in_portions(sizes):
        is_root = comm.rank == root
        packed = bytearray().join(bytes_of(tensors[name]) if is_root else bytes(sizes[name]) for name in names)
        comm.broadcast(packed, root)
        offset = 0
        for name in names:
            if lacks(comm.rank, name):
                _fill(tensors[name], packed[offset : offset + sizes[name]])
            offset += sizes[name]
    return any(lacks(comm.rank, name) for name in wanted)


def find_drift(comm: Comm, parameters: Optional[Mapping[str, torch.Tensor]]) -> dict[int, str]:
    """Collective. For each rank whose parameters are not those of most ranks, a sentence that names the first of them.
    A rank that passes None is not compared."""
    mine = None if parameters is None else [_sums_of(each) for each in parameters.values()]
    everybodys = {rank: sums for rank, sums in enumerate(gather_json(comm, mine)) if sums is not None}
    if parameters is None:
        return {}
    votes = collections.Counter(map(str, everybodys.values()))
    usual = max(everybodys, key=lambda rank: votes[str(everybodys[rank])])
    found: dict[int, str] = {}
    for rank, sums in everybodys.items():
        for name, theirs, right in zip(parameters, sums, everybodys[usual]):
            if _are_apart(theirs, right):
                found.setdefault(rank, f"parameter '{name}' has other values on rank {rank} than on rank {usual}")
    return found


def _are_apart(sums: list[float], others: list[float]) -> bool:
    if math.isfinite(sums[0]) != math.isfinite(others[0]):
        return True
    return any(abs(one - other) > _TOLERANCE * max(sums[0], others[0]) for one, other in zip(sums, others))


def _sums_of(parameter: torch.Tensor) -> list[float]:
    """The norm, and sums that a difference changes by about its norm. Checksums would show rounding, too."""
    values = real(parameter).reshape(-1).to("cpu", torch.float64)
    return [float(values.norm()), float(values.sum()), float(values[::3].sum())]


def _size(tensor: torch.Tensor) -> int:
    return tensor.numel() * tensor.element_size()


def _in_portions(sizes: Mapping[str, int]) -> Iterator[list[str]]:
    names: list[str] = []
    size = 0
    for name in sizes:
        names.append(name)
        size += sizes[name]
        if size >= _BROADCAST_BYTES:
            yield names
            names, size = [], 0
    if names:
        yield names


def _fill(tensor: torch.Tensor, values: bytearray) -> None:
    with torch.inference_mode(tensor.is_inference()):  # a cache may have been made in a validation
        tensor.detach().copy_(torch.frombuffer(values, dtype=tensor.dtype).view(tensor.shape))
