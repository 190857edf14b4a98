"""A pool of samples."""

from __future__ import annotations

import contextlib
import ctypes
import itertools
import operator
import os
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Callable, NamedTuple, NoReturn

from . import library as _library
from .closing import Closing
from .errors import ArgumentError, kind_of, refuse
from .exits import watch_exits
from .library import library
from .requests import Request
from .rows import Field
from .states import Room, StateDict, memory, numpy_room, pointer, saved_by

if TYPE_CHECKING:
    from .communicator import Comm

_KEEPS = {"uniform": 0, "newest": 1}  # goss_keep
_WHEN_FULL = {"wait": 0, "drop": 1}  # goss_when_full
_IN_THIS_PROCESS = "give a DataLoader num_workers=0, or draw in a thread (docs/pool.md)"


def _count(name: str, value: int) -> int:
    if not hasattr(value, "__index__") or not 0 <= operator.index(value) < 1 << 63:
        refuse(f"{name} is {value!r}: pass a number of rows, from 0")
    return operator.index(value)


def _choice(name: str, value: str, known: dict[str, int]) -> int:
    if not isinstance(value, str) or value not in known:
        refuse(f"{name} is {value!r}: {' and '.join(map(repr, known))} are known")
    return known[value]


class Streaming(NamedTuple):
    """The arguments of `Comm.pool` for streams."""

    stream: bool = False
    when_full: str = "wait"
    queue_rows: int = 0
    min_rows: int = 0
    model: Any = None


_LOCK_STEP = Streaming()


class PoolInfo(NamedTuple):
    """The state of a pool on this rank."""

    has_ended: bool  # Whether this rank has finished the stream, or all ranks of the other side have.
    dropped_rows: int  # The number of rows that this giver has dropped from its queue.
    waits: int  # The number of this giver's deals that have waited for room.
    model: int  # The number of the model that this rank has last published or fetched, from 1.


class Pool(Closing):
    """Samples of all ranks and all times: see `Comm.pool`. A row is one sample, and may have several arrays of NumPy or
    PyTorch. `len(pool)` is the number of rows that this rank keeps.

    Any threads may use a pool at the same time. Other processes cannot, such as the workers of a `DataLoader`."""

    def __init__(self, comm: Comm, row: Sequence[Any], capacity: int, keep: str, how: Streaming = _LOCK_STEP) -> None:
        self._comm, self._handle = comm, ctypes.c_void_p()
        self._process = os.getpid()
        self._calls, self._call_ended = 0, threading.Condition()  # close() waits for the calls of other threads.
        made = ctypes.byref(self._handle)
        try:
            self._fields, capacity = [Field(each) for each in row], _count("capacity", capacity)
            self._model = None if how.model is None else Field(how.model)
            options = _library.PoolOptions(
                struct_size=ctypes.sizeof(_library.PoolOptions),
                keep=_choice("keep", keep, _KEEPS),
                row_type=" and ".join(each.words for each in self._fields).encode(),
                stream=bool(how.stream),
                when_full=_choice("when_full", how.when_full, _WHEN_FULL),
                queue_rows=_count("queue_rows", how.queue_rows),
                min_rows=_count("min_rows", how.min_rows),
                model_bytes=0 if self._model is None else self._model.bytes,
            )
        except ArgumentError:
            library.goss_pool_create_with(comm._handle, 0, 0, None, made)  # The other ranks hear of this refusal.
            raise
        self._ends = list(itertools.accumulate((each.bytes for each in self._fields), initial=0))
        comm._check(library.goss_pool_create_with(comm._handle, self._ends[-1], capacity, ctypes.byref(options), made))
        comm._before_close.append(self.close)
        if how.stream:
            comm._open_streams.add(self)
            watch_exits()  # Closing a stream waits for the other ranks.

    def add(self, *arrays: Any) -> None:
        """Copies rows, which wait for the next deal. The first dimension of each array counts the rows."""
        import numpy

        if len(arrays) != len(self._fields):
            refuse(f"add has got {len(arrays)} arrays, but a row of the pool has {len(self._fields)}")
        parts = [field.bytes_of(array) for field, array in zip(self._fields, arrays)]
        if len({len(each) for each in parts}) > 1:
            refuse(f"the arrays have {' and '.join(str(len(each)) for each in parts)} rows: pass equally many")
        rows = numpy.concatenate(parts, axis=1)
        self._call(library.goss_pool_add, rows.ctypes.data, len(rows))

    def deal(self) -> bool:
        """Sends each row that was added since the last deal to a random rank. All ranks call this. A rank with the
        capacity 0 does not wait for the other ranks.

        In a stream each rank deals when it likes, and a trainer takes the rows that have arrived. Returns False if the
        stream has ended, and otherwise True."""
        self._call(library.goss_pool_deal)
        return not self.query().has_ended

    def ideal(self) -> Request:
        """Starts `deal`, and returns a `Request`. The rank may add and draw meanwhile. The rows that arrive can be
        drawn once the request has ended."""
        request = Request(self._comm, None, self)
        with self._open() as handle:
            self._comm._posted(request, library.goss_pool_ideal(handle, ctypes.byref(request._handle)))
        if not request._handle:
            request.wait()
        return request

    def draw(self, count: int) -> Any:
        """Returns so many random rows of this rank, as new arrays. Several arrays come as a tuple."""
        import numpy

        rows = numpy.empty((_count("count", count), self._ends[-1]), numpy.uint8)
        self._call(library.goss_pool_draw, rows.ctypes.data, len(rows))
        spans = zip(self._fields, self._ends, self._ends[1:])
        arrays = tuple(field.array_of(rows[:, first:end]) for field, first, end in spans)
        return arrays if len(arrays) > 1 else arrays[0]

    def finish(self) -> None:
        """Ends this rank's part in a stream. When all givers or all trainers have finished, the stream ends for the
        other side. A giver waits until its rows have been passed on, and a trainer until all givers have finished."""
        self._call(library.goss_pool_finish)
        self._comm._open_streams.discard(self)

    def query(self) -> PoolInfo:
        """Returns this rank's `PoolInfo`."""
        info = _library.PoolInfo(struct_size=ctypes.sizeof(_library.PoolInfo))
        self._call(library.goss_pool_query, ctypes.byref(info))
        return PoolInfo(bool(info.has_ended), info.dropped_rows, info.waits, info.model)

    def publish(self, model: Any) -> None:
        """Sends a copy of an array to the givers of a stream, without waiting. Only the trainer with the lowest rank
        calls this."""
        values = self._model_field().bytes_of_one(model)
        self._call(library.goss_pool_publish, values.ctypes.data, values.size)

    def fetch(self) -> Any:
        """Returns the newest model as a new array, or None if no model has arrived since the last call. Never waits."""
        import numpy

        field, is_new = self._model_field(), ctypes.c_int()
        values = numpy.empty((1, field.bytes), numpy.uint8)
        self._call(library.goss_pool_fetch, values.ctypes.data, values.size, ctypes.byref(is_new))
        return field.array_of(values)[0] if is_new else None

    def __len__(self) -> int:
        with self._open() as handle:
            return library.goss_pool_count(handle)

    def __reduce__(self) -> NoReturn:
        refuse(f"a pool cannot be pickled, and so cannot go to another process: {_IN_THIS_PROCESS}")

    def save(self) -> bytes:
        """Returns this rank's state. All ranks must save after the same deal, unless the pool is a stream."""
        return self._save(bytes)

    def load(self, *states: bytes) -> None:
        """Replaces the rows by saved rows. All ranks call this, and each saved state must go to exactly one rank. On
        another number of ranks, a rank passes several states or none."""
        for state in states:
            if not isinstance(state, (bytes, bytearray, memoryview)):
                with self._open() as handle:
                    library.goss_pool_load(handle, None, 1)  # The other ranks hear of this refusal.
                refuse(f"a state is {kind_of(state)}: pass the bytes that save() has returned, as load(*states)")
        joined = memory(states[0] if len(states) == 1 else b"".join(states))
        self._call(library.goss_pool_load, pointer(joined), len(joined))

    def state_dict(self) -> dict[str, Any]:
        """Like `save`, for `torch.save` and its like. The only key names this rank. The state is a tensor of uint8, or
        an array of NumPy if the program has not imported PyTorch."""
        room: Room = numpy_room
        if "torch" in sys.modules:
            from .._torch.states import tensor_room as room
        return {f"rank {self._comm.rank}": self._save(room)}

    def load_state_dict(self, state: StateDict) -> None:
        """Like `load`, for what `state_dict` has returned. On another number of ranks, a rank passes the union of
        several such dicts, or an empty one."""
        if not isinstance(state, Mapping):
            return self.load(state)
        states = []
        for each in state.values():
            with contextlib.suppress(ArgumentError):  # `load` refuses it on all ranks.
                each = memory(each)
            states.append(each)
        self.load(*states)

    def close(self) -> None:
        """Waits for the deals, or finishes the stream, and frees the rows."""
        if os.getpid() != self._process:
            return
        with self._call_ended:
            handle, self._handle = self._handle, ctypes.c_void_p()
            self._call_ended.wait_for(lambda: self._calls == 0)
        self._comm._end_requests(self)
        library.goss_pool_destroy(handle)
        self._comm._open_streams.discard(self)

    def _save(self, room: Room) -> Any:
        return saved_by(lambda *place: self._call(library.goss_pool_save, *place), room)

    def _model_field(self) -> Field:
        if self._model is None:
            refuse("this rank has made the pool without a model: pass stream=True and an array as model=")
        return self._model

    def _call(self, function: Callable[..., int], *arguments: Any) -> None:
        with self._open() as handle:
            self._comm._check(function(handle, *arguments))

    @contextlib.contextmanager
    def _open(self) -> Iterator[ctypes.c_void_p]:
        if os.getpid() != self._process:
            refuse(f"this process was forked, and cannot use its parent's pool: {_IN_THIS_PROCESS}")
        with self._call_ended:
            handle = self._handle
            if not handle:
                refuse("the pool or its communicator is closed: make the call before close()")
            self._calls += 1
        try:
            yield handle
        finally:
            with self._call_ended:
                self._calls -= 1
                self._call_ended.notify_all()
