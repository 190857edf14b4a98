"""Whether the ranks have the same model, and how they get it. Averaged gradients never bring different models together.

Functions for tensors of PyTorch import it themselves, since programs for Keras and JAX use this module too.
"""

from __future__ import annotations

import collections
import ctypes
import functools
import itertools
import json
import math
import zlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Callable, Optional

from .._core.communicator import Comm
from .._core.errors import Error, Status, check
from .._core.library import library
from .._core.process_groups import Blobs

if TYPE_CHECKING:
    import torch

#: Where the checksums are no part of a compiled step, ranks compare them in every so-many-th step.
EVERY_STEPS = 100
#: By how much weights may differ between ranks, relative to their norm: more than processors round differently.
_TOLERANCE = 1e-3
_ODD = 0x5851F42D4C957F2D  # as in goss_fingerprint
_ALIGNMENT = 16  # bytes of the longest type
_BROADCAST_BYTES = 1 << 26  # small tensors travel together, since each broadcast takes round trips


# ---- The same beginning ----------------------------------------------------------------------------------------------


def gather_json(comm: Comm | Blobs, value: Any) -> list[Any]:
    """Collective. The values of all ranks, by rank. Numbers of NumPy and of frameworks arrive as Python's."""
    mine = json.dumps(value, default=lambda number: number.tolist() if hasattr(number, "tolist") else int(number))
    return [json.loads(each) for each in comm.allgather(mine.encode())]


def broadcast_state(comm: Comm, state: Mapping[str, memoryview], root: int) -> dict[str, memoryview]:
    """Collective. Returns the `state` of rank `root`."""
    sizes = gather_json(comm, {name: len(each) for name, each in state.items()})[root]
    is_root = comm._rank_between_steps == root
    rooms = {name: bytearray(state[name] if is_root else size) for name, size in sizes.items()}
    return {name: memoryview(comm.broadcast(room, root)) for name, room in rooms.items()}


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

    values = local(tensor).reshape(-1).cpu().contiguous()
    copy = bytearray(values.numel() * values.element_size())
    if copy:
        torch.frombuffer(copy, dtype=values.dtype).copy_(values)
    return copy


def from_bytes(blob: bytes | memoryview, dtype: torch.dtype) -> torch.Tensor:
    """The inverse of `bytes_of`, in one dimension."""
    import torch

    return torch.frombuffer(bytearray(blob), dtype=dtype) if blob else torch.empty(0, dtype=dtype, device="cpu")


# ---- Checksums that a compiled step can compute: floats, which ranks compare with a tolerance ------------------------


def checksums_of(weights: Any, ops: Any, count: Callable[[int], Any]) -> list[Any]:
    """Two scalars: the projection of all elements on a pseudo-random direction, and their norm. The projections of two
    arrays differ by about as much as the arrays do. A plain sum would miss updates that cancel, as those of a softmax.

    weights: an array of float32 with at least one element. ops: its framework's module of functions like NumPy's.
    count(n): 0, 1, … n - 1 as float32.
    """

    def direction(length: int) -> Any:
        places = count(length) % 4093.0  # so that float32 holds the squares exactly
        return ops.cos(places * places % 4099.0)

    columns = weights.shape[-1] if len(weights.shape) else 1
    rows = ops.reshape(weights, (math.prod(weights.shape) // columns, columns))
    return [ops.sum(ops.sum(rows * direction(columns), 1) * direction(rows.shape[0])), ops.sqrt(ops.sum(rows * rows))]


def torch_checksums(tensors: Iterable[Any]) -> list[float]:
    """The two checksums of each of these tensors of PyTorch's, one after the other."""
    import torch

    found: list[float] = []
    for tensor in tensors:
        weights = real(tensor).float()
        count = functools.partial(torch.arange, dtype=torch.float32, device=weights.device)
        found += map(float, checksums_of(weights, torch, count)) if weights.numel() else (0.0, 0.0)
    return found


def difference(names: Sequence[str], everybodys: Sequence[Sequence[float]], who: str = "rank") -> Optional[str]:
    """Says which ranks differ from rank 0, and where first. everybodys: by rank, two checksums for each name."""
    first = everybodys[0]
    # A single weight that passes through zero keeps the rounding errors of its larger past.
    least_norm = _TOLERANCE * max((norm for norm in first[1 : 2 * len(names) : 2] if math.isfinite(norm)), default=0)
    for i, name in enumerate(names):
        allowed = _TOLERANCE * max(least_norm, first[2 * i + 1])
        ranks = [
            rank
            for rank, theirs in enumerate(everybodys)
            if any(_differ(theirs[place], first[place], allowed) for place in (2 * i, 2 * i + 1))
        ]
        if ranks:
            return f"{who}s {ranks} have other weights than {who} 0, first in '{name}'"
    return None


def _differ(one: float, other: float, allowed: float) -> bool:
    return math.isfinite(one) != math.isfinite(other) or abs(one - other) > allowed


# ---- Sharing tensors of PyTorch, and finding drift -------------------------------------------------------------------


def real(tensor: torch.Tensor) -> torch.Tensor:
    """The same memory, with complex numbers as pairs. Of a sharded tensor it is this rank's shard."""
    values = local(tensor)
    if not values.is_complex():
        return values
    import torch

    return torch.view_as_real(values)


def reals(tensors: Iterable[torch.Tensor]) -> list[torch.Tensor]:
    """`real` of each, for work under `torch.no_grad`. That needs no new object for a plain tensor."""
    import torch

    plain, tensors = {torch.Tensor, torch.nn.Parameter}, list(tensors)
    if plain.issuperset(map(type, tensors)) and not any(map(torch.Tensor.is_complex, tensors)):
        return tensors
    return [each if type(each) in plain and not each.is_complex() else real(each) for each in tensors]


def is_sharded(tensor: torch.Tensor) -> bool:
    return hasattr(tensor, "to_local")


def local(tensor: Any) -> torch.Tensor:
    """The memory that this rank has of the tensor."""
    return tensor.detach().to_local() if is_sharded(tensor) else tensor.detach()


def piece_length(tensors: Iterable[torch.Tensor]) -> int:
    """Work on so many elements at a time needs little memory beside these tensors, and few kernels."""
    return 3 * min(max(sum(map(_count, tensors)) // 512, 1 << 10), 1 << 18)


def pieces(tensor: torch.Tensor, length: int) -> Sequence[torch.Tensor]:
    """The tensor's real numbers in row-major order, `length` at a time."""
    values = real(local(tensor).resolve_conj())
    return values.reshape(-1).split(length) if values.numel() else ()


def fingerprints(tensors: Iterable[torch.Tensor]) -> list[int]:
    """A hash of each tensor's values, which is 0 for zeros. Each tensor's own device computes its hash."""
    tensors = list(tensors)
    length = piece_length(tensors)
    return [fingerprint(each, length) for each in tensors]


def fingerprint(tensor: torch.Tensor, length: int = 1 << 20) -> int:
    """What goss_fingerprint makes of the values. length: the number of elements that a device hashes at a time."""
    import torch

    values = real(local(tensor).resolve_conj())
    word_bytes = min(values.element_size(), 4)  # Words of 64 bits would lose their signs in the products.
    if type(values) is not torch.Tensor or values.device.type != "cpu":
        return _fingerprint_by_torch(values, word_bytes, length)
    values, found = values.resolve_neg().contiguous(), ctypes.c_int64()
    words = values.numel() * values.element_size() // word_bytes
    check(library.goss_fingerprint(values.data_ptr(), words, word_bytes, ctypes.byref(found)))
    return found.value


def _fingerprint_by_torch(values: torch.Tensor, word_bytes: int, length: int) -> int:
    import torch

    word = {1: torch.uint8, 2: torch.int16, 4: torch.int32}[word_bytes]
    total: Any = 0
    done = 0
    for piece in pieces(values, length):
        bits = piece.contiguous().as_strided(piece.shape, [1]).view(word)  # A single element may have any stride.
        factors = torch.arange(done + 1, done + 1 + len(bits), device=bits.device).mul_(_ODD)
        total = total + factors.bitwise_xor_(factors >> 29).bitwise_or_(1).mul_(bits).sum()
        done += len(bits)
    return int(total)


def with_fingerprints(tensors: Mapping[str, torch.Tensor]) -> dict[str, list[Any]]:
    marks = fingerprints(tensors.values())
    return {name: [form_of(each), mark] for (name, each), mark in zip(tensors.items(), marks)}


def is_finite(tensor: torch.Tensor) -> bool:
    """Unlike `isfinite`, this needs no memory for each element. A sum takes a single pass, but may overflow."""
    values = real(tensor)
    return math.isfinite(values.sum().item()) or bool(values.min().isfinite() & values.max().isfinite())


def is_check_due(step: int) -> bool:
    """Whether ranks compare their parameters in this step, counted from their first."""
    return step == 10 or step % 100 == 0


def has_plain_memory(tensor: torch.Tensor) -> bool:
    import torch

    return tensor.layout == torch.strided and not (tensor.is_meta or tensor.is_quantized or is_sharded(tensor))


def has_values(tensor: torch.Tensor) -> bool:
    """Whether the tensor, or this rank's shard of it, has plain memory."""
    return has_plain_memory(local(tensor) if is_sharded(tensor) else tensor)


def form_of(tensor: torch.Tensor) -> str:
    return f"{' x '.join(map(str, tensor.shape)) or 'one'} {str(tensor.dtype).removeprefix('torch.')}"


def checksum_of(tensors: Iterable[torch.Tensor]) -> int:
    """In 32 bits. No values leave their devices."""
    return checksum(each.to_bytes(8, "little", signed=True) for each in fingerprints(tensors))


def share_tensors(comm: Comm, tensors: Mapping[str, torch.Tensor], root: int, takes: bool = True) -> bool:
    """Collective. On ranks that pass `takes`, tensors get the values that rank `root` has under the same name, type and
    shape. Only tensors with other checksums travel: a frozen model that all ranks have read from a file does not.
    Returns whether this rank has got any."""
    if comm.size == 1:
        return False
    shown = tensors if takes or comm.rank == root else {}
    everybodys = gather_json(comm, with_fingerprints(shown))
    roots = everybodys[root]

    def lacks(rank: int, name: str) -> bool:
        theirs = everybodys[rank].get(name)
        return theirs is not None and theirs[0] == roots[name][0] and theirs[1] != roots[name][1]

    wanted = [name for name in roots if any(lacks(rank, name) for rank in range(comm.size))]
    if not wanted:
        return False
    sizes = gather_json(comm, {name: _size(tensors[name]) for name in wanted} if comm.rank == root else None)[root]
    portions = list(_in_portions(sizes))
    room = memoryview(bytearray(max(sum(map(sizes.get, names)) for names in portions)))
    for names in portions:
        ends = list(itertools.accumulate(map(sizes.get, names), initial=0))
        parts = {name: room[start:end] for name, start, end in zip(names, ends, ends[1:])}
        for name in names if comm.rank == root else ():
            _like(tensors[name], parts[name]).copy_(local(tensors[name]))
        comm.broadcast(room[: ends[-1]], root)
        for name in names:
            if lacks(comm.rank, name):
                _fill(tensors[name], parts[name])
    return any(lacks(comm.rank, name) for name in wanted)


def average_tensors(comm: Comm, tensors: Mapping[str, torch.Tensor]) -> bool:
    """Collective. Finite floats that differ between the ranks get their mean. Other tensors stay as they are. Returns
    whether any tensor has changed."""
    import torch

    if comm.size == 1:
        return False
    floats = {name: real(each) for name, each in tensors.items() if each.is_floating_point() or each.is_complex()}
    everybodys = gather_json(comm, with_fingerprints(floats))
    has_changed = False
    for name in everybodys[0]:
        forms, marks = zip(*(each.get(name, [None, None]) for each in everybodys))
        if len(set(forms)) > 1 or len(set(marks)) == 1:
            continue
        values = floats[name]
        mean = values.to("cpu", torch.float64 if values.element_size() == 8 else torch.float32).contiguous()
        if all(gather_json(comm, bool(mean.isfinite().all()))):
            values.copy_(comm.allreduce(mean, "mean", codec="identity"))
            has_changed = True
    return has_changed


def find_drift(comm: Comm, parameters: Optional[Mapping[str, torch.Tensor]]) -> dict[int, str]:
    """Collective. For each rank whose parameters are not those of most ranks, a sentence that names the first of them.
    A rank that passes None is not compared."""
    length = piece_length((parameters or {}).values())
    mine = None if parameters is None else [_sums_of(each, length) for each in parameters.values()]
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


def _sums_of(parameter: torch.Tensor, length: int) -> list[float]:
    """The norm, and sums that a difference changes by about its norm. Checksums would show rounding, too."""
    import torch

    device = parameter.device
    has_doubles = device.type != "xpu" or torch.xpu.get_device_properties(device).has_fp64
    sums = torch.zeros(3, dtype=torch.float64 if has_doubles else torch.float32, device=device)
    for piece in pieces(parameter, length):
        values = piece.to(sums.dtype)
        sums += torch.stack([values.square().sum(), values.sum(), values[::3].sum()])
    squares, *others = sums.tolist()
    return [math.sqrt(squares), *others]


def _count(tensor: torch.Tensor) -> int:
    return (local(tensor) if is_sharded(tensor) else tensor).numel()


def _size(tensor: torch.Tensor) -> int:
    """The bytes that the tensor takes among others that travel with it."""
    size = _count(tensor) * tensor.element_size()
    return size + -size % _ALIGNMENT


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


def _like(tensor: torch.Tensor, memory: memoryview) -> torch.Tensor:
    """The beginning of the memory, with the type and shape of this rank's part of the tensor."""
    import torch

    return torch.frombuffer(memory, dtype=tensor.dtype, count=_count(tensor)).view(local(tensor).shape)


def _fill(tensor: torch.Tensor, values: memoryview) -> None:
    import torch

    with torch.inference_mode(tensor.is_inference()):  # a cache may have been made in a validation
        local(tensor).copy_(_like(tensor, values))
