"""What `state_dict()` returns, taken apart into JSON and tensors. Nothing that another process sends is unpickled."""

from __future__ import annotations

import json
import sys
import warnings
from collections import deque
from collections.abc import Collection, Mapping
from typing import Any, Callable, NamedTuple

import torch

from .._checks.replicas import bytes_of, from_bytes, has_plain_memory

PLAIN = (bool, int, float, str, type(None))
_LENGTH_BYTES = 8  # of the text with which a packed tree begins


class _Rare(NamedTuple):
    """A kind of object that travels as a list of simpler ones."""

    has: Callable[[Any], bool]
    parts: Callable[[Any], list[Any]]
    make: Callable[..., Any]


_RARE = {
    "size": _Rare(lambda node: type(node) is torch.Size, list, lambda *lengths: torch.Size(lengths)),
    "deque": _Rare(lambda node: type(node) is deque, lambda node: [list(node), node.maxlen], deque),
    "dtype": _Rare(lambda node: isinstance(node, torch.dtype), lambda node: [str(node)], lambda name: _dtype(name)),
    "sparse": _Rare(
        lambda node: isinstance(node, torch.Tensor) and node.is_sparse,
        lambda node: [node._indices(), node._values(), list(node.shape)],
        lambda *parts: torch.sparse_coo_tensor(*parts, device="cpu", check_invariants=True),
    ),
}


class Parts(NamedTuple):
    #: A plain value, or a list whose first entry names the kind: "dict", "list", "tuple", "tensor", "array", "scalar",
    #: one of `_RARE`, or "own" for an object that stays each process's own.
    skeleton: Any
    tensors: dict[str, torch.Tensor]  #: by path, without gaps; the bytes of NumPy's arrays, too


def take_apart(tree: Any, own: Collection[int] = (), *, with_rare: bool = False) -> Parts:
    """own: the addresses of tensors that stay this process's own.
    with_rare: whether the kinds of `_RARE` travel. Their tensors can be copied, but not averaged or kept in place."""
    tensors: dict[str, torch.Tensor] = {}
    numpy = sys.modules.get("numpy")

    def visit(node: Any, path: str) -> Any:
        if numpy is not None and isinstance(node, (numpy.ndarray, numpy.generic)) and node.dtype.kind in "biuf":
            if isinstance(node, numpy.generic):
                return ["scalar", node.dtype.str, node.item()]
            tensors[path] = torch.frombuffer(bytearray(node.tobytes() or b"\0"), dtype=torch.uint8)
            return ["array", node.dtype.str, list(node.shape)]
        if isinstance(node, PLAIN):
            return node
        if isinstance(node, torch.Tensor) and has_plain_memory(node) and not (node.numel() and node.data_ptr() in own):
            tensors[path] = node if _has_no_gaps(node) else node.contiguous()
            return ["tensor"]
        if isinstance(node, dict) and all(isinstance(key, PLAIN) for key in node):
            return ["dict", [[key, visit(each, _below(path, key))] for key, each in node.items()]]
        if type(node) in (list, tuple):
            return [type(node).__name__, [visit(each, _below(path, index)) for index, each in enumerate(node)]]
        for kind, rare in _RARE.items() if with_rare else ():
            if rare.has(node):
                return [kind, visit(rare.parts(node), path)]
        return ["own"]

    return Parts(visit(tree, ""), tensors)


def put_together(skeleton: Any, tensors: Mapping[str, torch.Tensor], own: Any, path: str = "") -> Any:
    """own: this process's tree. It gives the classes of dicts, and the objects that do not travel."""
    if not isinstance(skeleton, list):
        return own if type(own) not in PLAIN and isinstance(own, PLAIN) and own == skeleton else skeleton
    kind, *rest = skeleton
    if kind == "tensor":
        return tensors[path]
    if kind in ("array", "scalar"):
        import numpy

        dtype = numpy.dtype(rest[0])
        return dtype.type(rest[1]) if kind == "scalar" else numpy.ndarray(rest[1], dtype, bytes_of(tensors[path]))
    if kind == "dict":
        mine = own if isinstance(own, dict) else {}
        made = mine.copy()
        made.clear()
        for key, each in rest[0]:
            made[key] = put_together(each, tensors, mine.get(key), _below(path, key))
        return made
    if kind in ("list", "tuple"):
        owns = dict(enumerate(own)) if isinstance(own, (list, tuple)) else {}
        items = [put_together(each, tensors, owns.get(i), _below(path, i)) for i, each in enumerate(rest[0])]
        return items if kind == "list" else tuple(items)
    if kind in _RARE:
        return _RARE[kind].make(*put_together(rest[0], tensors, None, path))
    is_local = isinstance(own, torch.Tensor) and has_plain_memory(own)
    if not (is_local or callable(own) or isinstance(own, (torch.dtype, torch.device))):
        warnings.warn(
            f"gossamer: '{path}' stays this process's own: only tensors, arrays, numbers and strings travel, in dicts, "
            "lists and tuples",
            RuntimeWarning,
            stacklevel=2,
        )
    return own


def pack(tree: Any) -> bytes:
    """A copy of the tree, for `unpack` in another process."""
    skeleton, tensors = take_apart(tree, with_rare=True)
    forms = {path: [str(each.dtype), each.shape, each.stride()] for path, each in tensors.items()}
    text = json.dumps([skeleton, forms]).encode()
    return b"".join([len(text).to_bytes(_LENGTH_BYTES, "little"), text, *map(bytes_of, tensors.values())])


def unpack(blob: bytes, own: Any = None) -> Any:
    """The tensors are in host memory, and keep their strides. own: as for `put_together`."""
    end = _LENGTH_BYTES + int.from_bytes(blob[:_LENGTH_BYTES], "little")
    skeleton, forms = json.loads(blob[_LENGTH_BYTES:end])
    tensors = {}
    for path, (dtype, shape, strides) in forms.items():
        tensor = torch.empty_strided(shape, strides, dtype=_dtype(dtype), device="cpu")
        start, end = end, end + tensor.numel() * tensor.element_size()
        tensors[path] = tensor.copy_(from_bytes(memoryview(blob)[start:end], tensor.dtype).view(shape))
    return put_together(skeleton, tensors, own)


def _dtype(name: str) -> torch.dtype:
    return getattr(torch, name.removeprefix("torch."))


def _below(path: str, key: Any) -> str:
    return f"{path}.{key}" if path else str(key)


def _has_no_gaps(tensor: torch.Tensor) -> bool:
    by_strides = sorted(range(tensor.dim()), key=tensor.stride, reverse=True)
    return tensor.is_contiguous() or tensor.permute(by_strides).is_contiguous()
