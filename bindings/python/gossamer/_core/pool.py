"""A pool of samples."""

from __future__ import annotations

import ctypes
import itertools
import operator
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from .closing import Closing
from .errors import ArgumentError, kind_of, refuse
from .library import PoolOptions, library
from .requests import Request
from .rows import Field

if TYPE_CHECKING:
    from .communicator import Comm

_KEEPS = {"uniform": 0, "newest": 1}  # goss_keep


def _count(name: str, value: int) -> int:
    if not hasattr(value, "__index__") or not 0 <= operator.index(value) < 1 << 63:
        refuse(f"{name} is {value!r}: pass a number of rows, from 0")
    return operator.index(value)


class Pool(Closing):
    """Samples of all ranks and all times: see `Comm.pool`. A row is one sample, and may have several arrays of NumPy or
    PyTorch. `len(pool)` is the number of rows that this rank keeps."""

    def __init__(self, comm: Comm, row: Sequence[Any], capacity: int, keep: str) -> None:
        self._comm, self._handle = comm, ctypes.c_void_p()
        options, made = PoolOptions(ctypes.sizeof(PoolOptions)), ctypes.byref(self._handle)
        try:
            if keep not in _KEEPS:
                refuse(f"keep is {keep!r}: 'uniform' and 'newest' are known")
            self._fields, capacity = [Field(each) for each in row], _count("capacity", capacity)
        except ArgumentError:
            library.goss_pool_create_with(comm._handle, 0, 0, None, made)  # The other ranks hear of this refusal.
            raise
        options.keep, options.row_type = _KEEPS[keep], " and ".join(each.words for each in self._fields).encode()
        self._ends = list(itertools.accumulate((each.bytes for each in self._fields), initial=0))
        comm._check(library.goss_pool_create_with(comm._handle, self._ends[-1], capacity, ctypes.byref(options), made))
        comm._before_close.append(self.close)

    def add(self, *arrays: Any) -> None:
        """Copies rows, which wait for the next deal. The first dimension of each array counts the rows."""
        import numpy

        if len(arrays) != len(self._fields):
            refuse(f"add has got {len(arrays)} arrays, but a row of the pool has {len(self._fields)}")
        parts = [field.bytes_of(array) for field, array in zip(self._fields, arrays)]
        if len({len(each) for each in parts}) > 1:
            refuse(f"the arrays have {' and '.join(str(len(each)) for each in parts)} rows: pass equally many")
        rows = numpy.concatenate(parts, axis=1)
        self._comm._check(library.goss_pool_add(self._open(), rows.ctypes.data, len(rows)))

    def deal(self) -> None:
        """Sends each row that was added since the last deal to a random rank. All ranks call this. A rank with the
        capacity 0 does not wait for the other ranks."""
        self._comm._check(library.goss_pool_deal(self._open()))

    def ideal(self) -> Request:
        """Starts `deal`, and returns a `Request`. The rank may add and draw meanwhile. The rows that arrive can be
        drawn once the request has ended."""
        request = Request(self._comm, None, self)
        self._comm._posted(request, library.goss_pool_ideal(self._open(), ctypes.byref(request._handle)))
        if not request._handle:
            request.wait()
        return request

    def draw(self, count: int) -> Any:
        """Returns so many random rows of this rank, as new arrays. Several arrays come as a tuple."""
        import numpy

        rows = numpy.empty((_count("count", count), self._ends[-1]), numpy.uint8)
        self._comm._check(library.goss_pool_draw(self._open(), rows.ctypes.data, len(rows)))
        spans = zip(self._fields, self._ends, self._ends[1:])
        arrays = tuple(field.array_of(rows[:, first:end]) for field, first, end in spans)
        return arrays if len(arrays) > 1 else arrays[0]

    def __len__(self) -> int:
        return library.goss_pool_count(self._open())

    def save(self) -> bytes:
        """Returns this rank's state. All ranks must save after the same deal."""
        size = ctypes.c_size_t()
        self._comm._check(library.goss_pool_save(self._open(), None, 0, ctypes.byref(size)))
        state = ctypes.create_string_buffer(size.value)
        self._comm._check(library.goss_pool_save(self._open(), state, len(state), ctypes.byref(size)))
        return state.raw

    def load(self, *states: bytes) -> None:
        """Replaces the rows by saved rows. All ranks call this, and each saved state must go to exactly one rank. On
        another number of ranks, a rank passes several states or none."""
        for state in states:
            if not isinstance(state, (bytes, bytearray, memoryview)):
                library.goss_pool_load(self._open(), None, 1)  # The other ranks hear of this refusal.
                refuse(f"a state is {kind_of(state)}: pass the bytes that save() has returned, as load(*states)")
        joined = b"".join(states)
        self._comm._check(library.goss_pool_load(self._open(), joined, len(joined)))

    def close(self) -> None:
        """Waits for the deals, and frees the rows."""
        self._comm._end_requests(self)
        library.goss_pool_destroy(self._handle)
        self._handle = ctypes.c_void_p()

    def _open(self) -> ctypes.c_void_p:
        if not self._handle:
            refuse("the pool or its communicator is closed: make the call before close()")
        return self._handle
