"""Saved states as arrays of bytes, which the library writes and reads where they are."""

from __future__ import annotations

import ctypes
import json
import mmap
import sys
from collections.abc import Mapping
from typing import Any, Callable

from .errors import kind_of, refuse

#: What a `state_dict` is: arrays of uint8 by their names, of PyTorch or of NumPy.
StateDict = Mapping[str, Any]
#: Returns a new array of so many bytes.
Room = Callable[[int], Any]

#: In a `state_dict`, stands for a tensor that has no state.
NO_STATE = b"none"

_HUGE_PAGE_BYTES = 2 << 20
_madvise = ctypes.CDLL(None).madvise
_madvise.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int


def is_state(saved: Any) -> bool:
    return len(saved) > len(NO_STATE)


def ask_for_huge_pages(address: int, size: int) -> None:
    """For large new memory, as NumPy does: the faults of small pages take longer than filling the memory."""
    if size >= 2 * _HUGE_PAGE_BYTES and hasattr(mmap, "MADV_HUGEPAGE"):
        before = -address % _HUGE_PAGE_BYTES
        _madvise(address + before, size - before, mmap.MADV_HUGEPAGE)  # Without such pages this does nothing.


def bytes_room(size: int) -> bytes:
    """The library may fill these bytes as long as the program has not seen them."""
    room = bytes(size)
    ask_for_huge_pages(address_of(room), size)
    return room


def address_of(data: bytes) -> int:
    return ctypes.c_void_p.from_buffer(ctypes.c_char_p(data)).value or 0


def as_bytes(data: Any) -> bytes:
    """The bytes of any buffer. Those of a `bytes` object are not copied."""
    if type(data) is bytes:
        return data
    source = memoryview(data)
    if source.nbytes < 2 * _HUGE_PAGE_BYTES or not source.c_contiguous:
        return source.tobytes()
    copy = bytes_room(source.nbytes)
    memory((ctypes.c_char * len(copy)).from_address(address_of(copy)))[:] = source.cast("B")
    return copy


def numpy_room(size: int) -> Any:
    import numpy

    return numpy.empty(size, numpy.uint8)


def memory(state: Any) -> memoryview:
    """The state's bytes. They are copied only from a device, or if they have gaps."""
    torch = sys.modules.get("torch")
    if torch is not None and isinstance(state, torch.Tensor) and state.dtype == torch.uint8:
        tensor = state.cpu().contiguous()
        state = (ctypes.c_char * tensor.numel()).from_address(tensor.data_ptr())
        state.owner = tensor
    try:
        found = memoryview(state)
    except TypeError:
        refuse(f"state is {kind_of(state)}: pass the bytes that save() has returned, or a value of a state_dict()")
    return found.cast("B") if found.c_contiguous and found.nbytes else memoryview(found.tobytes())


def pointer(view: memoryview) -> Any:
    """The bytes as an argument of the library. ctypes tells the address of no read-only memory but that of `bytes`."""
    if not view.readonly:
        return (ctypes.c_char * len(view)).from_buffer(view)
    return view.obj if isinstance(view.obj, bytes) and len(view.obj) == len(view) else bytes(view)


def saved_by(save: Callable[..., None], room: Room) -> Any:
    """save(buffer, capacity, size): calls the library, which writes right into the new array."""
    size = ctypes.c_size_t()
    save(None, 0, ctypes.byref(size))
    state = room(size.value)
    save(pointer(memory(state)), size.value, ctypes.byref(size))
    return state if len(state) == size.value else state[: size.value]


def copy_of(state: Any, room: Room) -> Any:
    source = memory(state)
    copy = room(len(source))
    memory(copy)[:] = source
    return copy


def json_in(state: Any) -> Any:
    return json.loads(bytes(memory(state)))
