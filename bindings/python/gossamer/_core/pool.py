"""A pool of samples."""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import itertools
import operator
import os
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Any, Callable, NamedTuple, NoReturn, Optional

from . import library as _library
from .closing import Closing
from .errors import ArgumentError, c_text, check, kind_of, refuse
from .exits import has_failed, watch_exits
from .library import library
from .models import Model, model_like
from .requests import Request
from .rows import Field, HostArray, address_of_array, bytes_at
from .signals import heed_ctrl_c
from .states import Room, StateDict, bytes_room, memory, numpy_room, pointer, saved_by

if TYPE_CHECKING:
    from .communicator import Comm

_KEEPS = {"uniform": 0, "newest": 1, "until_taken": 2}  # goss_keep
_WHEN_FULL = {"wait": 0, "drop": 1}  # goss_when_full
_INFO_BYTES = ctypes.sizeof(_library.PoolInfo)
_IN_THIS_PROCESS = "give a DataLoader num_workers=0, or draw in a thread (docs/pool.md)"

_process = os.getpid()  # Asking the system would take as long as a small call.


def _note_fork() -> None:
    global _process
    _process = os.getpid()


os.register_at_fork(after_in_child=_note_fork)


def _count(name: str, value: int, unit: str = "rows") -> int:
    if not hasattr(value, "__index__") or not 0 <= operator.index(value) < 1 << 63:
        refuse(f"{name} is {value!r}: pass a number of {unit}, from 0")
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
    capacity_bytes: int = 0
    trainer: Optional[int] = None
    meet: str | os.PathLike[str] | None = None


_LOCK_STEP = Streaming()


def _place(meet: str | os.PathLike[str]) -> bytes:
    """A path is a file, also if it has no slash."""
    return c_text("meet", os.path.abspath(meet) if isinstance(meet, os.PathLike) else meet, "./study")


class PoolInfo(NamedTuple):
    """The state of a pool on this rank."""

    has_ended: bool  # Whether this rank has finished the stream, or all ranks of the other side have.
    dropped_rows: int  # The number of rows that this giver has dropped from its queue.
    waits: int  # The number of this giver's deals that have waited for room.
    model: int  # The number of the model that this rank has last published or fetched, from 1.
    arrived_rows: int = 0  # The number of rows that have come to this trainer of a stream.
    present_runs: int = 0  # The number of a study's runs that are attached now.
    finished_runs: int = 0  # The number of runs that have finished. All their rows have arrived.
    lost_runs: int = 0  # The number of runs that have ended without finishing.


class Pool(Closing):
    """Samples of all ranks and all times: see `Comm.pool`. A row is one sample, and may have several arrays of NumPy or
    PyTorch. `len(pool)` is the number of rows that this rank keeps. A pool is thread-safe (docs/pool.md)."""

    def __init__(self, comm: Comm, row: Sequence[Any], capacity: int, keep: str, how: Streaming = _LOCK_STEP) -> None:
        self._comm: Optional[Comm] = comm
        try:
            options, capacity = self._prepare(row, keep, how), _count("capacity", capacity)
        except ArgumentError:
            library.goss_pool_create_with(comm._handle, 0, 0, None, None)  # The other ranks hear of this refusal.
            raise
        made = ctypes.byref(self._handle)
        comm._check(library.goss_pool_create_with(comm._handle, self._row_bytes, capacity, ctypes.byref(options), made))
        comm._before_close.append(self.close)
        if how.stream:
            comm._open_streams.add(self)
            watch_exits()  # Closing a stream waits for the other ranks.

    def _prepare(self, row: Sequence[Any], keep: str, how: Streaming) -> _library.PoolOptions:
        self._handle, self._process = ctypes.c_void_p(), _process
        self._calls: list[None] = []  # It has an entry for each call under way, for which close() waits.
        self._taking = threading.Lock()
        self._fields = [Field(each) for each in row]
        for field in self._fields:
            if field.bytes == 0:
                refuse(f"an array of the row is {field.words}, and has no values: pass one sample, such as inputs[0]")
        self._varies = any(field.varies for field in self._fields)
        self._ends = list(itertools.accumulate((each.bytes for each in self._fields), initial=0))
        self._row_bytes = 0 if self._varies else self._ends[-1]
        self._model = None if how.model is None else model_like(how.model)
        if how.trainer is not None and not (hasattr(how.trainer, "__index__") and 0 <= how.trainer < 1 << 31):
            refuse(f"trainer is {how.trainer!r}: pass the number of a trainer, from 0")
        return _library.PoolOptions(
            struct_size=ctypes.sizeof(_library.PoolOptions),
            keep=_choice("keep", keep, _KEEPS),
            row_type=" and ".join(each.words for each in self._fields).encode(),
            stream=bool(how.stream),
            when_full=_choice("when_full", how.when_full, _WHEN_FULL),
            queue_rows=_count("queue_rows", how.queue_rows),
            min_rows=_count("min_rows", how.min_rows),
            model_bytes=0 if self._model is None else self._model.size,
            model_type=None if self._model is None else self._model.words.encode(),
            capacity_bytes=_count("capacity_bytes", how.capacity_bytes, "bytes"),
            trainer=None if how.trainer is None else ctypes.pointer(ctypes.c_int(how.trainer)),
            meet=None if how.meet is None else _place(how.meet),
        )

    def add(self, *arrays: Any) -> None:
        """Copies rows, which wait for the next deal. The first dimension of each array counts the rows. But if the rows
        vary in size, the arrays are those of one row."""
        if len(arrays) != len(self._fields):
            refuse(f"add has got {len(arrays)} arrays, but a row of the pool has {len(self._fields)}")
        if self._varies:
            parts = [field.of_one(array) for field, array in zip(self._fields, arrays)]
            return self._add_arrays(parts, [part.length for field, part in zip(self._fields, parts) if field.varies], 1)
        if len(arrays) == 1 and (address := self._fields[0].address_of_rows(arrays[0])) is not None:
            return self._call(library.goss_pool_add, address, len(arrays[0]))
        parts = [field.of_rows(array) for field, array in zip(self._fields, arrays)]
        count = parts[0].length
        if len(parts) == 1:
            return self._call(library.goss_pool_add, parts[0].address, count)
        if any(part.length != count for part in parts):
            refuse(f"the arrays have {' and '.join(str(part.length) for part in parts)} rows: pass equally many")
        if all(field.is_known for field in self._fields):
            return self._add_arrays(parts, [], count)
        import numpy

        sized = zip(parts, (field.bytes for field in self._fields))
        rows = numpy.hstack([bytes_at(part.address, count * size).reshape(-1, size) for part, size in sized])
        self._call(library.goss_pool_add, rows.ctypes.data, count)

    def _add_arrays(self, parts: Sequence[HostArray], extents: Sequence[int], count: int) -> None:
        addresses = (ctypes.c_void_p * len(parts))(*[part.address for part in parts])
        self._call(library.goss_pool_add_arrays, addresses, (ctypes.c_size_t * len(extents))(*extents), count)

    def deal(self) -> bool:
        """Sends each row that was added since the last deal to a random rank. All ranks call this. A rank with the
        capacity 0 does not wait for the other ranks.

        In a stream each rank deals when it likes, and a trainer gets the rows that have arrived. Returns False if the
        stream has ended, and otherwise True. The deal that brings a trainer its last rows still returns True."""
        self._call(library.goss_pool_deal)
        return not self._info().has_ended

    def ideal(self) -> Request:
        """Starts `deal`, and returns a `Request`. The rank may add and draw meanwhile. The rows that arrive can be
        drawn once the request has ended."""
        if self._comm is None:
            refuse("a stream's rows travel without requests: call deal")
        request = Request(self._comm, None, self)
        self._comm._posted(request, self._run(library.goss_pool_ideal, ctypes.byref(request._handle)))
        if not request._handle:
            request.wait()
        return request

    def wait(self, seconds: Optional[float] = None) -> bool:
        """In a stream, a trainer waits for new rows, and deals. A giver waits for a model that it has not fetched, also
        after `finish`. Returns False if there is nothing new and nothing can come. After `seconds` it returns True."""
        if seconds is not None and not (hasattr(seconds, "__float__") and seconds >= 0):
            refuse(f"seconds is {seconds!r}: pass a time from 0, or None")
        has_more = ctypes.c_int()
        self._call(library.goss_pool_wait, -1 if seconds is None else float(seconds), ctypes.byref(has_more))
        return bool(has_more)

    def draw(self, count: int) -> Any:
        """Returns `count` random rows of this rank, as new arrays. Several arrays come as a tuple. Rows that vary in
        size come as a list, with the arrays of each row."""
        import numpy

        if self._varies:
            found = self._with_rows(library.goss_pool_draw_row, _count("count", count), self._copy_of_row)
            return [row for row, _ in found]
        rows = numpy.empty((_count("count", count), self._row_bytes), numpy.uint8)
        self._call(library.goss_pool_draw, address_of_array(rows), len(rows))
        return self._arrays_of(rows)

    def take(self, count: Optional[int] = None) -> tuple[Any, Any]:
        """Under `keep="until_taken"`, moves up to `count` rows out of the pool, by default all. Returns the rows as
        `draw` does, and a NumPy array with the rank of each row's giver. Never waits."""
        import numpy

        most = sys.maxsize if count is None else _count("count", count)
        taken = ctypes.c_size_t()
        if self._varies:
            self._info()  # It moves the messages if no thread does.
            with self._taking:
                found = self._with_rows(library.goss_pool_take_row, min(most, len(self)), self._copy_of_row)
            return [row for row, _ in found], numpy.array([rank for _, rank in found], numpy.intc)
        most = min(most, len(self))
        rows, ranks = numpy.empty((most, self._row_bytes), numpy.uint8), numpy.empty(most, numpy.intc)
        self._call(library.goss_pool_take, address_of_array(rows), most, address_of_array(ranks), ctypes.byref(taken))
        return self._arrays_of(rows[: taken.value]), ranks[: taken.value]

    def _arrays_of(self, rows: Any) -> Any:
        if len(self._fields) == 1:
            return self._fields[0].array_of(rows)
        spans = zip(self._fields, self._ends, self._ends[1:])
        return tuple(field.array_of(rows[:, first:end]) for field, first, end in spans)

    def _copy_of_row(self, row: _library.Row) -> tuple[Any, int]:
        """Returns the arrays of a row that varies, and its giver's rank."""
        if len(self._fields) == 1:
            return self._fields[0].copy_of_one(row.arrays[0], row.extents[0]), row.rank
        return tuple(map(Field.copy_of_one, self._fields, row.arrays, row.extents)), row.rank

    def _with_rows(self, read: Callable[..., int], count: int, use: Callable[[_library.Row], Any]) -> list[Any]:
        """Reads so many rows, one at a time, and returns what `use` makes of each."""
        row, results = _library.Row(), []
        place = ctypes.byref(row)
        self._calls.append(None)  # A row must be freed before the pool.
        try:
            for _ in range(count):
                try:
                    self._call(read, place)
                    results.append(use(row))
                finally:
                    library.goss_row_free(place)
            return results
        finally:
            self._calls.pop()

    def finish(self) -> None:
        """Ends this rank's part in a stream (docs/streams.md#the-end). A giver waits until its rows have arrived, and a
        trainer until all givers of the communicator have finished. Of several streams on one communicator, only the
        last to be finished waits, for all of them."""
        self._call(library.goss_pool_finish)
        if self._comm is not None:
            self._comm._open_streams.discard(self)

    def query(self) -> PoolInfo:
        """Returns this rank's `PoolInfo`."""
        info = self._info()
        return PoolInfo(bool(info.has_ended), *(getattr(info, name) for name in PoolInfo._fields[1:]))

    def _info(self) -> _library.PoolInfo:
        info = _library.PoolInfo(_INFO_BYTES)
        self._call(library.goss_pool_query, ctypes.byref(info))
        return info

    def publish(self, model: Any) -> None:
        """Sends a copy of the model to the givers of a stream, without waiting. The model is an array, a module or
        bytes, as the pool's `model=` says. Only the trainer with the lowest rank calls this."""
        values, size = self._own_model().pack(model)
        self._call(library.goss_pool_publish, values.address, size)

    def fetch(self) -> Any:
        """Returns the newest model, or None if no model has arrived since the last call. Never waits. An array comes as
        a new array. If the pool's `model=` is a module, the call loads the model into it, and returns that module."""
        model = self._own_model()
        return self._with_rows(
            library.goss_pool_fetch_row,
            1,
            lambda row: model.unpack(row.arrays[0], row.extents[0]) if row.arrays[0] else None,
        )[0]

    def __exit__(
        self, kind: Optional[type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]
    ) -> None:
        """A program may catch the failure of one run, and go on with the next."""
        if self._comm is not None or not self._handle:
            return super().__exit__(kind, error, trace)
        has_ended_well = error is None or (isinstance(error, SystemExit) and error.code in (None, 0))
        if not has_ended_well:
            self._call(library.goss_pool_abort)
        self.close()

    def __len__(self) -> int:
        return self._run(library.goss_pool_count)

    def __reduce__(self) -> NoReturn:
        refuse(f"a pool cannot be pickled, and so cannot go to another process: {_IN_THIS_PROCESS}")

    def save(self) -> bytes:
        """Returns this rank's state. All ranks must save after the same deal, unless the pool is a stream."""
        return self._save(bytes_room)

    def load(self, *states: bytes) -> None:
        """Replaces the rows by saved rows. All ranks call this, and each saved state must go to exactly one rank. On
        another number of ranks, a rank passes several states or none. In a stream only the trainers need to call it."""
        for state in states:
            if not isinstance(state, (bytes, bytearray, memoryview)):
                self._run(library.goss_pool_load, None, 1)  # The other ranks hear of this refusal.
                refuse(f"a state is {kind_of(state)}: pass the bytes that save() has returned, as load(*states)")
        joined = memory(states[0] if len(states) == 1 else b"".join(states))
        self._call(library.goss_pool_load, pointer(joined), len(joined))

    def state_dict(self) -> dict[str, Any]:
        """Like `save`, for `torch.save` and its like. The only key names this rank. The state is a tensor of uint8, or
        an array of NumPy if the program has not imported PyTorch."""
        room: Room = numpy_room
        if "torch" in sys.modules:
            from .._torch.states import tensor_room as room
        return {f"rank {0 if self._comm is None else self._comm.rank}": self._save(room)}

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
        if self._process != _process:
            return
        handle, self._handle = self._handle, ctypes.c_void_p()
        while self._calls:
            time.sleep(0.001)
        if self._comm is not None:
            self._comm._end_requests(self)
        library.goss_pool_destroy(handle)
        (_runs if self._comm is None else self._comm._open_streams).discard(self)

    def _save(self, room: Room) -> Any:
        return saved_by(lambda *place: self._call(library.goss_pool_save, *place), room)

    def _own_model(self) -> Model:
        if self._model is None:
            refuse("this rank has made the pool without a model: pass stream=True and an array or a module as model=")
        return self._model

    def _call(self, function: Callable[..., int], *arguments: Any) -> None:
        status = self._run(function, *arguments)
        check(status) if self._comm is None else self._comm._check(status)

    def _run(self, function: Callable[..., int], *arguments: Any) -> int:
        """A call counts itself before it reads the handle, and close() clears the handle before it counts the calls."""
        if self._process != _process:
            refuse(f"this process was forked, and cannot use its parent's pool: {_IN_THIS_PROCESS}")
        self._calls.append(None)
        try:
            handle = self._handle
            if not handle:
                refuse("the pool or its communicator is closed: make the call before close()")
            return function(handle, *arguments)
        finally:
            self._calls.pop()


_runs: set[Pool] = set()  # These pools are attached to studies, and open.


def attach(
    config: str,
    *row: Any,
    when_full: str = "wait",
    queue_rows: int = 0,
    model: Any = None,
    trainer: Optional[int] = None,
) -> Pool:
    """Makes this process a giver of a study, and returns its `Pool` (docs/studies.md). It needs no communicator, and
    the trainers need not be there yet.

    config: names the trainers' place, as in "meet=./study".

    The other arguments are those of `Comm.pool`. The run finishes by `Pool.finish`, at the end of a `with` statement,
    or when the program ends without a failure. An exception that ends the `with` statement makes it a lost run.
    """
    pool = Pool.__new__(Pool)
    pool._comm = None
    options = pool._prepare(row, "uniform", Streaming(True, when_full, queue_rows, model=model, trainer=trainer))
    heed_ctrl_c()
    text = c_text("config", config, "meet=./study")
    check(library.goss_pool_attach(text, pool._row_bytes, ctypes.byref(options), ctypes.byref(pool._handle)))
    _runs.add(pool)
    watch_exits()
    return pool


@atexit.register
def _close_runs() -> None:
    """The trainers are to count a program that has failed as a lost run."""
    for pool in [] if has_failed() else list(_runs):
        pool.close()
