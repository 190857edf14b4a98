"""Communicators and tensors."""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import math
import operator
import os
import sys
import weakref
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Callable, NamedTuple, Optional

from . import library as _library
from . import own_codecs
from .arrays import (
    DTYPES,
    FLOATS,
    View,
    address_in_numpy,
    expect_like,
    flat_memory,
    form_like,
    is_staged_tensor,
    memory_of,
    type_name,
    view,
)
from .closing import Closing
from .config import encoded, read_value
from .devices import Staged, copier_of
from .errors import Error, Status, c_text, check, kind_of, refuse
from .exits import has_failed
from .groups import Group, Rendezvous, of_all_ranks, with_timeout
from .library import library
from .mpi import abort_at_exit, messages_of
from .pool import Pool, Streaming
from .report import Report, report_of
from .requests import AverageRequest, Request
from .signals import heed_ctrl_c, interruptions, raise_interruption
from .states import Room, as_bytes, bytes_room, memory, pointer, saved_by

_SUMS = {"sum": 0, "mean": 1}  # goss_op
_OPS = {**_SUMS, "min": 2, "max": 3}  # Minima and maxima are only for all-reduces without a tensor.
_SIZES_FIRST = ctypes.c_size_t(-1).value  # With this capacity, ranks in other languages need not ask for the sizes.
# A communicator that nobody has closed may have requests under way. In the order of creation, the same on all ranks.
_open_communicators: dict[Comm, None] = {}


class Stats(NamedTuple):
    """What calls have sent and how long they took, on this rank. Times are in seconds."""

    calls: int  # The number of calls.
    dense_bytes: int  # The size of the arrays, summed over the calls.
    bytes_sent: int  # The bytes sent, with headers and with what goes through shared memory.
    bytes_received: int  # The bytes received, counted in the same way.
    seconds: float  # The time from the start of each call to its end. The other times are its parts.
    encode_seconds: float  # The time for encoding.
    reduce_seconds: float  # The time for adding payloads.
    decode_seconds: float  # The time for decoding.
    wait_seconds: float  # The time spent waiting for messages and for other calls.
    residual_norm: float  # The L2 norm of the residual after the last call.
    device_seconds: float  # The time in which a GPU worked on data in its memory.


class Neighbours(NamedTuple):
    """Whose models a rank mixes in a round of gossip."""

    weights: dict[int, float]  # The weight of each rank from which this rank receives.
    self_weight: float  # The weight of this rank's own model.


class Step(NamedTuple):
    """A step of fault-tolerant training."""

    number: int  # The number of the step.
    batch: int  # The number of a batch that no other rank and no other step gets.
    rank: int  # This process's rank. With -1 the process catches up, and its own data do not count.
    size: int  # The number of members.


def _stats(comm: Comm, function: Any, handle: ctypes.c_void_p) -> Stats:
    stats = _library.Stats(struct_size=ctypes.sizeof(_library.Stats))
    comm._check(function(handle, ctypes.byref(stats)))
    return Stats(*(getattr(stats, field) for field in Stats._fields))


def _op(name: str) -> int:
    if not isinstance(name, str):
        refuse(f"op is {kind_of(name)}: pass 'sum' or 'mean'. The result goes into the array itself")
    if name not in _SUMS:
        refuse(f"op is '{name}': a tensor takes 'sum' and 'mean', and comm.allreduce also 'min' and 'max'")
    return _SUMS[name]


def _op_without_tensor(name: str) -> int:
    if not isinstance(name, str):
        refuse(f"op is {kind_of(name)}: pass 'sum', 'mean', 'min' or 'max', and an array for the result as out=")
    if name not in _OPS:
        refuse(f"op is '{name}': 'sum', 'mean', 'min' and 'max' are known")
    return _OPS[name]


def can_reduce(dtype: object, op: Optional[str]) -> bool:
    """Whether `Comm.allreduce` takes this type of NumPy or PyTorch with this operation."""
    name = str(dtype).removeprefix("torch.")
    return name in DTYPES and op in _OPS and (name in FLOATS or op != "mean")


def codec_for(dtype: object, op: Optional[str], wanted: str) -> str:
    """The wanted codec for sums and means of floats. All other all-reduces are exact, and refuse a codec."""
    return wanted if str(dtype).removeprefix("torch.") in FLOATS and op in _SUMS else "identity"


def as_weight(weight: float) -> float:
    """Takes a number of Python, NumPy or PyTorch. The library judges the value, so that all ranks hear of a bad one."""
    try:
        return ctypes.c_double(weight).value
    except (TypeError, ValueError, RuntimeError):
        refuse(f"weight is {weight!r}: pass one number, such as this rank's number of samples")


def _name(name: str) -> bytes:
    return c_text("name", name, "weights")


def _codec(spec: Optional[str]) -> Optional[bytes]:
    return None if spec is None else c_text("codec", spec, "int8")


def _dtype(form: View) -> int:
    if form.dtype not in FLOATS:
        refuse(f"dtype is '{form.dtype}': a tensor takes {', '.join(FLOATS)}, and comm.allreduce also int32 and int64")
    return FLOATS[form.dtype]


def _shape(shape: int | Sequence[int]) -> tuple[int, ...]:
    """As NumPy reads it: one integer or several, of Python, NumPy or PyTorch."""
    lengths: Any = shape
    are_several = getattr(lengths, "ndim", isinstance(lengths, Iterable))
    try:
        dims = tuple(map(operator.index, lengths if are_several else [lengths]))
    except TypeError:
        refuse(f"shape is {shape!r}: pass an integer, or a sequence of integers")
    if any(length < 0 for length in dims):
        refuse(f"shape is {shape!r}: no length may be negative")
    return dims


def _dims(form: View) -> Any:
    return (ctypes.c_size_t * len(form.shape))(*form.shape)


def _pointers(addresses: Sequence[Optional[int]]) -> Any:
    pointers: Any = (ctypes.c_void_p * len(addresses))()
    pointers[:] = addresses  # The constructor is much slower.
    return pointers


def even_rows(rows: int, ranks: int) -> list[int]:
    """Divides rows among ranks. The first ranks get the rows that are left over."""
    return [rows // ranks + (rank < rows % ranks) for rank in range(ranks)]


class Comm(Closing):
    """A communicator: the ranks that average arrays, and their connections.

    config: settings as text, "codec=int8 topology=ring"; see docs/configuration.md.
    group: how the ranks find each other: an mpi4py communicator, a torch process group, whose timeout counts unless
    config names one, or (rank, size, allgather). None: all ranks, by torch.distributed if the program has initialised
    it, otherwise by the environment that torchrun, mpirun or srun sets.

    All ranks make the communicator together. Use it in a `with` statement, or call `close`.
    """

    def __init__(self, config: str = "", group: Group = None) -> None:
        self._handle = ctypes.c_void_p()
        self._requests: set[Request] = set()  # under way: they keep their arrays alive
        self._tensors: weakref.WeakSet[Tensor] = weakref.WeakSet()
        self._open_streams: set[Pool] = set()  # This rank has not finished them.
        self._kept: dict[str, Any] = {}
        self._copiers: dict[str, Any] = {}  # The library calls these functions for kept tensors that are staged.
        self._before_close: list[Callable[[], object]] = []  # stop other threads that use the communicator
        self._in_step: Optional[list[Any]] = None  # the arrays of its calls, which step_end may write again
        # For _checks/call_order.py: hooks for the calls without a tensor, and why all calls have been ended.
        self._blocking_call: Callable[[str], contextlib.AbstractContextManager[Any]] = contextlib.nullcontext
        self._count_posted_call: Callable[[], None] = lambda: None
        self._abort_reason: Optional[str] = None
        heed_ctrl_c()
        if group is None:
            group = of_all_ranks(config)
        if group is None:
            check(library.goss_comm_create_env(encoded(config), ctypes.byref(self._handle)))
        else:
            rendezvous = Rendezvous(group)
            ranks, messages = ctypes.byref(rendezvous.structure), messages_of(group)
            settings, made = encoded(with_timeout(config, group)), ctypes.byref(self._handle)
            if messages is None:
                status = library.goss_comm_create(ranks, settings, made)
            else:
                status = library.goss_comm_create_over(ranks, ctypes.byref(messages), settings, made)
            if rendezvous.error is not None:
                raise rendezvous.error
            check(status)
        self.rank: int = library.goss_comm_rank(self._handle)
        self.size: int = library.goss_comm_size(self._handle)
        _open_communicators[self] = None

    def tensor(
        self,
        name: str,
        like: Any = None,
        *,
        shape: int | Sequence[int] = (),
        dtype: str = "float32",
        codec: Optional[str] = None,
    ) -> Tensor:
        """Registers a tensor on all ranks. Pass an array as `like`, or else `shape` and `dtype`.

        Later calls take arrays of the tensor's type and size. Their rows must have the tensor's length, unless the
        array or the tensor is flat. `codec` is a spec, or None for the communicator's codec.
        """
        text = _name(name)  # first, since the name and the array may have changed places
        form = View(0, dtype, _shape(shape)) if like is None else form_like(like)
        tensor = Tensor(self, name, form)
        self._check(
            library.goss_tensor_create(
                self._handle,
                text,
                _dtype(form),
                len(form.shape),
                _dims(form),
                _codec(codec),
                ctypes.byref(tensor._handle),
            )
        )
        self._tensors.add(tensor)
        return tensor

    def tensors(self, likes: Mapping[str, Any], *, codec: Optional[str] = None) -> dict[str, Tensor]:
        """Registers a tensor for each named array, in one collective call. All ranks pass the same names, shapes and
        types, in the same order."""
        if not hasattr(likes, "items"):
            refuse(f"likes is {kind_of(likes)}: pass a dict of arrays by their names")
        return self._register({name: (form_like(like), codec) for name, like in likes.items()})

    def sharded_tensor(
        self,
        name: str,
        like: Any = None,
        *,
        shape: int | Sequence[int] = (),
        dtype: str = "float32",
        rows: Optional[int] = None,
        codec: Optional[str] = None,
    ) -> ShardedTensor:
        """Registers a tensor of which each rank owns some rows, on all ranks and in the same order.

        like, shape, dtype: describe the whole tensor.
        rows: the number of rows that this rank owns, in rank order. None: an even split, in which the first ranks get
        the remainder.
        """
        form = View(0, dtype, _shape(shape)) if like is None else form_like(like)
        if rows is None:
            rows = even_rows(form.shape[0] if form.shape else 0, self.size)[self.rank]
        if operator.index(rows) < 0:
            refuse(f"rows is {rows}, and must not be negative")
        tensor = ShardedTensor(self, name, form, operator.index(rows))
        status = library.goss_tensor_create_sharded(
            self._handle,
            _name(name),
            _dtype(form),
            len(form.shape),
            _dims(form),
            tensor.shard_shape[0],
            _codec(codec),
            ctypes.byref(tensor._handle),
        )
        self._check(status)
        self._tensors.add(tensor)
        return tensor

    def pool(
        self,
        *row: Any,
        capacity: int,
        keep: str = "uniform",
        stream: bool = False,
        when_full: str = "wait",
        queue_rows: int = 0,
        min_rows: int = 0,
        model: Any = None,
        capacity_bytes: int = 0,
        trainer: Optional[int] = None,
        meet: str | os.PathLike[str] | None = None,
    ) -> Pool:
        """Makes a `Pool` of samples, on all ranks and in the same order as `barrier` (docs/pool.md).

        row: the arrays of one sample, such as `inputs[0], targets[0]`. Only their types and shapes count. In a stream,
        the first dimension of a `Varying` array differs from row to row.
        capacity: the most rows that this rank keeps. A rank with the capacity 0 only gives rows.
        keep: "uniform" keeps a uniform sample of all rows that have come, and "newest" keeps the newest rows. In a
        stream, "until_taken" keeps each row until `Pool.take` hands it out.
        stream: lets each rank deal at its own speed. The next arguments are only for streams (docs/streams.md).
        when_full: a giver whose queue is full can "wait" for room, or "drop" the oldest rows.
        queue_rows: the length of a giver's queue. 0 stands for 16 MiB, or the rows of one deal.
        min_rows: a trainer's deal waits until it holds this many rows.
        model: on the ranks that call `Pool.publish` or `Pool.fetch`: an array like the model, a module of PyTorch, or
        the type `bytes` for files of any size.
        capacity_bytes: bounds the rows of varying size that a trainer keeps. 0: the trainers of a host share a quarter
        of its memory.
        trainer: all rows of this giver go to the trainer with this number. The trainers count from 0.
        meet: on all trainers, makes the stream a study, to which runs `attach` at this place (docs/studies.md).
        """
        how = Streaming(stream, when_full, queue_rows, min_rows, model, capacity_bytes, trainer, meet)
        return Pool(self, row, capacity, keep, how)

    def _packed_tensor(self, name: str, sides: Sequence[tuple[int, int]], dtype: str, codec: Optional[str]) -> Tensor:
        """Registers a vector that consists of arrays with these rows and columns, which outer steps need to know."""
        form = View(0, dtype, (sum(rows * columns for rows, columns in sides),))
        tensor = Tensor(self, name, form)
        numbers = (ctypes.c_size_t * (2 * len(sides)))(*(side for pair in sides for side in pair))
        status = library.goss_tensor_create_packed(
            self._handle, _name(name), _dtype(form), len(sides), numbers, _codec(codec), ctypes.byref(tensor._handle)
        )
        self._check(status)
        self._tensors.add(tensor)
        return tensor

    def _register(self, forms: Mapping[str, tuple[View, Optional[str]]]) -> dict[str, Tensor]:
        """`forms`: with their codecs."""
        size = ctypes.sizeof(_library.TensorDescriptor)
        each = [
            _library.TensorDescriptor(size, _name(name), _dtype(form), len(form.shape), _dims(form), _codec(codec))
            for name, (form, codec) in forms.items()
        ]
        descriptors = (_library.TensorDescriptor * len(each))(*each)
        handles = (ctypes.c_void_p * len(forms))()
        self._check(library.goss_tensor_create_all(self._handle, len(forms), descriptors, handles))
        made = {name: Tensor(self, name, form) for name, (form, _) in forms.items()}
        for tensor, handle in zip(made.values(), handles):
            tensor._handle.value = handle
            self._tensors.add(tensor)
        return made

    def average(self, tensors: Iterable[Tensor], arrays: Iterable[Any], weight: float = 1) -> float:
        """Replaces each array by its weighted mean over all ranks, and returns the sum of the weights.

        All ranks list the same tensors in the same order, and make these calls and `allreduce` in the same order
        (docs/arrays.md). Within a step the returned sum is not final: take `iaverage` if you need the sum there.

        tensors: a tensor for each array, with any types and codecs.
        weight: this rank's weight, such as its number of samples. With weight 0 its arrays may hold anything.
        """
        tensors, arrays = self._lists(tensors, arrays)
        handles = _pointers([tensor._handle.value for tensor in tensors])
        addresses, places = self._places(tensors, arrays)
        data = _pointers(addresses)
        mine, total = ctypes.byref(_library.Samples(as_weight(weight))), self._room_for_total()
        with self._blocking_call("comm.average()"):
            self._end_call(library.goss_average(len(tensors), handles, data, mine, ctypes.byref(total)), *places)
        return total.weight

    def iaverage(self, tensors: Iterable[Tensor], arrays: Iterable[Any], weight: float = 1) -> Request:
        """Starts `average`, and returns a `Request`. The request's `wait` returns the sum of the weights. Within a
        step, that sum is final if `wait` is called after `step_end`."""
        tensors, arrays = self._lists(tensors, arrays)
        addresses, places = self._places(tensors, arrays)
        return self._iaverage_at(tensors, addresses, weight, arrays, places)

    def _iaverage_at(
        self, tensors: list[Tensor], addresses: list[int], weight: float, owner: Any, places: Sequence[View] = ()
    ) -> Request:
        """The caller knows that arrays of the tensors' forms lie at these addresses, as long as `owner` lives."""
        handles, data = _pointers([tensor._handle.value for tensor in tensors]), _pointers(addresses)
        mine, total = ctypes.byref(_library.Samples(as_weight(weight))), self._room_for_total()
        request = AverageRequest(self, total, *tensors)
        request._export, request._places = owner, places
        status = library.goss_iaverage(
            len(tensors), handles, data, mine, ctypes.byref(total), ctypes.byref(request._handle)
        )
        self._posted(request, status)
        self._count_posted_call()
        return request

    def allreduce(self, array: Any, op: str = "sum", *, codec: Optional[str] = None, out: Any = None) -> Any:
        """All-reduces an array without a tensor, in place or into `out`. Returns the array with the result.

        All ranks must make these calls in the same order.

        op: "sum", "mean", "min" or "max". Arrays of int32 and int64 have no mean.
        codec: compresses a sum or mean of floats, without error feedback. "" is the communicator's codec. Without a
        codec the result is exact.
        """
        is_plain = out is None and codec is None and self._blocking_call is contextlib.nullcontext
        if is_plain and type(op) is str and op in _OPS and (address := address_in_numpy(array)) is not None:
            dtype = DTYPES.get(type_name(array.dtype))
            if dtype is not None:  # The general way below takes longer than a small call itself.
                status = library.goss_comm_allreduce(self._handle, address, address, array.size, dtype, _OPS[op], None)
                if status != 0 or interruptions:
                    self._check(status)
                return array
        target = array if out is None else out
        source, result = self._pair(array, target)
        with self._blocking_call("comm.allreduce()"):
            status = library.goss_comm_allreduce(
                self._handle,
                source.address,
                result.address,
                source.elements,
                DTYPES[source.dtype],
                _op_without_tensor(op),
                _codec(codec),
            )
            self._end_call(status, result)
        return target

    def iallreduce(self, array: Any, op: str = "sum", *, codec: Optional[str] = None, out: Any = None) -> Request:
        """Starts `allreduce`, and returns a `Request`. Any number of these calls may be in flight."""
        target = array if out is None else out
        source, result = self._pair(array, target)
        request = Request(self, target)
        request._export, request._places = source, [result]
        status = library.goss_comm_iallreduce(
            self._handle,
            source.address,
            result.address,
            source.elements,
            DTYPES[source.dtype],
            _op_without_tensor(op),
            _codec(codec),
            ctypes.byref(request._handle),
        )
        self._posted(request, status)
        self._count_posted_call()
        return request

    def broadcast(self, array: Any, root: int = 0) -> Any:
        """Fills an array of any type with the values of rank `root`, and returns the array.

        All ranks make these calls, `allgather` and `barrier` in the same order.
        """
        with self._blocking_call("comm.broadcast()"):
            place = memory_of(array)
            self._end_call(library.goss_comm_broadcast(self._handle, place.address, place.elements, root), place)
        return array

    def allgather(self, data: Any) -> list[bytes]:
        """Returns the bytes of all ranks, by rank. `data` is any buffer, and its size may differ between ranks."""
        mine, own = as_bytes(data), self._rank_between_steps
        sizes = (ctypes.c_size_t * self.size)()
        with self._blocking_call("comm.allgather()"):
            self._check(library.goss_comm_allgather(self._handle, None, len(mine), None, _SIZES_FIRST, sizes))
            parts = [mine if rank == own else bytes_room(size) for rank, size in enumerate(sizes)]
            self._check(library.goss_comm_allgather_parts(self._handle, (ctypes.c_char_p * len(parts))(*parts), sizes))
        return parts

    def zeros(self, shape: int | Sequence[int], dtype: str = "float32") -> Any:
        """Returns a NumPy array in shared memory, which the ranks of a host all-reduce without copies.

        All ranks call this together. `torch.from_numpy` gives PyTorch the same memory.
        """
        import numpy

        kind = numpy.dtype(dtype)
        dims = _shape(shape)
        size = math.prod(dims) * kind.itemsize
        memory = ctypes.c_void_p()
        self._check(library.goss_alloc(self._handle, size, ctypes.byref(memory)))
        buffer: Any = (ctypes.c_byte * size).from_address(memory.value or 0)
        # When no array uses the buffer any more. Not at exit: the program, or a request, may still use it then.
        weakref.finalize(buffer, self._free, memory).atexit = False
        return numpy.ndarray(dims, kind, buffer)

    def _free(self, memory: ctypes.c_void_p) -> None:
        if self._handle:  # otherwise the memory stays until the process ends
            library.goss_free(self._handle, memory)

    def keep(self, name: str, array: Any) -> None:
        """Registers an array of any type that is identical on all members between steps, under `on_failure=shrink`
        (docs/fault_tolerance.md). A newcomer's array gets the members' values."""
        if is_staged_tensor(array):
            copier, size = copier_of(flat_memory(array)), array.numel() * array.element_size()
            check(library.goss_comm_keep_by(self._handle, _name(name), size, copier, None))
        else:
            copier, place = None, memory_of(array)
            check(library.goss_comm_keep(self._handle, _name(name), place.address, place.elements))
        self._kept[name], self._copiers[name] = array, copier

    def step_begin(self) -> Step:
        """Begins a step, and returns its `Step`. A newcomer blocks until all kept arrays have arrived."""
        step = _library.Step()
        self._check(library.goss_step_begin(self._handle, ctypes.byref(step)))
        self._in_step = []
        self.rank, self.size = step.rank, step.size
        return Step(step.number, step.batch, step.rank, step.size)

    def step_end(self) -> None:
        """Blocks until all members have the results of the step's calls, which may be used only then. `rank` and `size`
        describe the members that have made the calls. The rank is -1 if this process was not among these members."""
        self._end_requests()
        status = library.goss_step_end(self._handle)
        arrays, self._in_step = self._in_step, None
        self.rank, self.size = library.goss_comm_rank(self._handle), library.goss_comm_size(self._handle)
        for each in arrays or ():
            if isinstance(each, View):
                each.write_back()
        check(status)

    def regroup(self) -> bool:
        """Reconnects the survivors after a call before the first step has raised `PeerError`. End such calls with
        `barrier`. Returns False if all survivors are to repeat them, and True if the first step is due."""
        self._end_requests()
        has_begun = ctypes.c_int()
        status = library.goss_comm_regroup(self._handle, ctypes.byref(has_begun))
        self.rank, self.size = library.goss_comm_rank(self._handle), library.goss_comm_size(self._handle)
        check(status)
        return bool(has_begun.value)

    def set_step(self, step: int) -> None:
        """Sets the step number that log messages about long waits and members show."""
        check(library.goss_comm_set_step(self._handle, step))

    def barrier(self) -> None:
        """Returns when all ranks have called."""
        with self._blocking_call("comm.barrier()"):
            self._check(library.goss_barrier(self._handle))

    def neighbours(self, round: int = 0) -> Neighbours:
        """Returns this rank's `Neighbours` in a round of gossip, as if no rank had failed. Rounds count from 0."""
        if not 0 <= round < 1 << 64:
            refuse(f"round is {round}: rounds count from 0")
        ranks, weights = (ctypes.c_int * self.size)(), (ctypes.c_double * self.size)()
        count, own = ctypes.c_int(), ctypes.c_double()
        found = ctypes.byref(count), ctypes.byref(own)
        self._check(library.goss_comm_neighbours(self._handle, round, ranks, weights, self.size, *found))
        return Neighbours(dict(zip(ranks[: count.value], weights)), own.value)

    def spectral_gap(self) -> float:
        """Returns the share of the ranks' differences that a round of gossip removes in the long run, from 0 to 1."""
        gap = ctypes.c_double()
        self._check(library.goss_comm_spectral_gap(self._handle, ctypes.byref(gap)))
        return gap.value

    def failed(self) -> list[int]:
        """Returns the ranks that are known to have failed."""
        ranks = (ctypes.c_int * self.size)()
        count = ctypes.c_int()
        check(library.goss_comm_failed(self._handle, ranks, self.size, ctypes.byref(count)))
        return list(ranks[: count.value])

    def describe(self) -> str:
        """Returns the configuration and the library's choices, in several lines."""
        text = ctypes.create_string_buffer(1 << 16)
        self._check(library.goss_comm_describe(self._handle, text, len(text)))
        return text.value.decode(errors="replace")

    def config_value(self, key: str) -> str:
        """Returns the value of a key: from the environment, from `config`, or the key's default."""
        text = c_text("key", key, "codec")
        return read_value(lambda *room: library.goss_comm_config_value(self._handle, text, *room))

    def stats(self) -> Stats:
        """Returns this rank's `Stats`, summed over all tensors."""
        return _stats(self, library.goss_comm_stats, self._handle)

    def report(self) -> Report:
        """Returns the `Report` of the job so far. All ranks call this together."""
        return report_of(self._handle)

    def close(self) -> None:
        """Waits for requests, closes the tensors, and disconnects cleanly."""
        if not self._handle:
            return
        if sys.exc_info()[1] is not None:
            self._abandon_requests()
        while self._before_close:
            self._before_close.pop()()
        self._end_requests()
        for tensor in list(self._tensors):
            tensor.close()
        library.goss_comm_destroy(self._handle)
        self._handle = ctypes.c_void_p()
        _open_communicators.pop(self, None)
        raise_interruption()

    @property
    def _rank_between_steps(self) -> int:
        """A newcomer has the rank -1, and makes such calls alone."""
        return max(self.rank, 0)

    def mix_dropped(self) -> bool:
        """Whether an outer step has excluded this rank since the last call, because its model had blown up. If so,
        clear the optimiser's momentum."""
        dropped = ctypes.c_int()
        self._check(library.goss_mix_dropped(self._handle, ctypes.byref(dropped)))
        return bool(dropped.value)

    def _steps_until_due(self, made: int) -> int:
        """After `made` local steps: how many more end with a mix that is due. See goss_mix_schedule."""
        steps = ctypes.c_uint64()
        self._check(library.goss_mix_schedule(self._handle, made, ctypes.byref(steps)))
        return steps.value

    def _pair(self, array: Any, out: Any) -> tuple[View, View]:
        result = view(out)
        if array is out:
            return result, result
        source = view(array, written=False)
        expect_like("out", result, source)
        return source, result

    def _lists(self, tensors: Iterable[Tensor], arrays: Iterable[Any]) -> tuple[list[Tensor], list[Any]]:
        if isinstance(tensors, Tensor) or hasattr(arrays, "shape"):
            refuse("an average takes a list of tensors and a list of arrays: pass [tensor], [array]")
        tensors, arrays = list(tensors), list(arrays)
        for tensor in tensors:
            if not isinstance(tensor, Tensor):
                refuse(f"tensors has a {type(tensor).__name__}: pass results of comm.tensor, or a dict's values()")
            if tensor._comm is not self:
                refuse(f"tensor '{tensor.name}' belongs to another communicator: call that communicator's average")
        if len(tensors) != len(arrays):
            refuse(f"there are {len(tensors)} tensors and {len(arrays)} arrays: pass one array for each tensor")
        return tensors, arrays

    def _places(self, tensors: Sequence[Tensor], arrays: Sequence[Any]) -> tuple[list[Any], list[View]]:
        """Returns the arrays' addresses, and the views that must outlive the call."""
        addresses, places = list(map(Tensor._address_in_numpy, tensors, arrays)), []
        for number in [number for number, address in enumerate(addresses) if address is None]:
            places.append(tensors[number]._place(arrays[number]))
            addresses[number] = places[-1].address
        return addresses, places

    def _room_for_total(self) -> _library.Samples:
        """The library writes the sum of the weights there, and may do so again when the step ends."""
        room = _library.Samples()
        if self._in_step is not None:
            self._in_step.append(room)
        return room

    def _posted(self, request: Request, status: int) -> Request:
        self._check(status)
        self._requests.add(request)
        return request

    def _end_requests(self, owner: Tensor | Pool | None = None) -> None:
        """Waits for all requests, or for those of one owner. Their errors are for those who wait for them, too."""
        for request in list(self._requests):
            if owner is None or owner in request._tensors:
                try:
                    request.wait()
                except Error:
                    pass

    def _abandon_requests(self) -> None:
        """For a rank on its way out. The other ranks may never make the calls."""
        for request in list(self._requests):
            request._abandon()

    def _forget(self, request: Request) -> None:
        self._requests.discard(request)

    def _end_call(self, status: int, *places: View) -> None:
        """After `NUMERIC`, too, an array may have changed."""
        if status in (0, Status.NUMERIC):
            for place in places:
                if place.export is not None:
                    place.write_back()
        self._check(status)

    def _check(self, status: int) -> None:
        if status == 0 and not interruptions:
            return
        if status != 0 and self._abort_reason is not None:
            raise Error(Status.MISMATCH, self._abort_reason)
        if not self._handle and status == Status.ARGUMENT:
            refuse("the communicator is closed, and so are its tensors: make the call before close()")
        if status == Status.ARGUMENT and library.goss_last_error().endswith(b"tensor is NULL"):
            refuse("the tensor is closed: make the call before its close(), or register it anew")
        check(status, self.failed)


class Tensor(Closing):
    """A named array that all ranks have, with its codec and the codec's state: see `Comm.tensor`.

    All calls work in place and return the array. A tensor takes one call at a time.
    """

    def __init__(self, comm: Comm, name: str, form: View) -> None:
        self.name = name
        self.shape = form.shape
        self.dtype = form.dtype
        self._comm = comm
        self._form = form
        self._handle = ctypes.c_void_p()

    @property
    def handle(self) -> Optional[int]:
        """The goss_tensor*, for code in C; None after `close`."""
        return self._handle.value

    def allreduce(self, array: Any, op: str = "sum") -> Any:
        """Replaces the array by the sum or mean over all ranks, compressed by the tensor's codec."""
        self._call(library.goss_allreduce, array, _op(op))
        return array

    def iallreduce(self, array: Any, op: str = "sum") -> Request:
        """Starts `allreduce`, and returns a `Request`."""
        request = Request(self._comm, array, self)
        place = self._place(array)
        request._places = [place]
        status = library.goss_iallreduce(self._handle, place.address, _op(op), ctypes.byref(request._handle))
        return self._comm._posted(request, status)

    def broadcast(self, array: Any, root: int = 0) -> Any:
        """Gives all ranks the exact values of rank `root`."""
        self._call(library.goss_broadcast, array, root)
        return array

    def ibroadcast(self, array: Any, root: int = 0) -> Request:
        """Starts `broadcast`, and returns a `Request`."""
        request = Request(self._comm, array, self)
        place = self._place(array)
        request._places = [place]
        status = library.goss_ibroadcast(self._handle, place.address, root, ctypes.byref(request._handle))
        return self._comm._posted(request, status)

    def mix(self, array: Any) -> Any:
        """Runs one gossip round with the neighbours, by the communicator's method (docs/gossip.md)."""
        self._call(library.goss_mix, array)
        return array

    def imix(self, array: Any) -> Request:
        """Starts `mix`, and returns a `Request`."""
        request = Request(self._comm, array, self)
        place = self._place(array)
        request._places = [place]
        status = library.goss_imix(self._handle, place.address, ctypes.byref(request._handle))
        return self._comm._posted(request, status)

    def mix_mean(self, array: Any, *, out: Any = None) -> Any:
        """Replaces the array by the exact mean of all ranks' models, weighted under push-sum. With `out`, that array
        gets the mean and training is unaffected. Under `on_failure=continue` the survivors count. Under `mixing=mean` a
        call without `out` is a flush, which passes the codec. All ranks call this together."""
        result = array if out is None else out
        model, place = self._comm._pair(array, result)
        expect_like(self.name, self._form, place)
        with self._comm._blocking_call("tensor.mix_mean()"):
            self._comm._end_call(library.goss_mix_mean(self._handle, model.address, place.address), place)
        return result

    def mix_moments(self, moments: Any) -> None:
        """Lets the ranks share Adam's second moments. Call it after each mix, on all ranks. `moments` has the tensor's
        shape, and the type float64 if the tensor has it, otherwise float32."""
        place = view(moments)
        expect_like(self.name, self._form._replace(dtype="float64" if self.dtype == "float64" else "float32"), place)
        with self._comm._blocking_call("tensor.mix_moments()"):
            self._comm._end_call(library.goss_mix_moments(self._handle, place.address), place)

    def flush_next_mix(self) -> None:
        """Lets the next mix exchange the whole model, without counting a step (docs/outer_steps.md). All ranks
        call this."""
        self._comm._check(library.goss_mix_flush(self._handle))

    def mix_is_due(self) -> bool:
        """Whether the next mix needs the model or changes it, rather than only count a local step."""
        due = ctypes.c_int()
        self._comm._check(library.goss_mix_due(self._handle, ctypes.byref(due)))
        return bool(due.value)

    def mix_steps(self) -> int:
        """Returns the steps that mixes have counted. Under `period=` these include the steps that this rank has
        skipped."""
        steps = ctypes.c_uint64()
        self._comm._check(library.goss_mix_steps(self._handle, ctypes.byref(steps)))
        return steps.value

    def push(self, array: Any) -> None:
        """Sends shares of the model to the neighbours, and waits for nobody (asynchronous gossip)."""
        self._call(library.goss_push, array)

    def pull(self, array: Any) -> int:
        """Adds the shares that have arrived to the array. Returns their number."""
        messages = ctypes.c_int()
        self._call(library.goss_pull, array, ctypes.byref(messages))
        return messages.value

    def weight(self) -> float:
        """Returns this rank's push-sum weight."""
        weight = ctypes.c_double()
        self._comm._check(library.goss_tensor_weight(self._handle, ctypes.byref(weight)))
        return weight.value

    def residual(self, out: Any) -> Any:
        """Copies the residual of error feedback into a float32 array."""
        place = view(out)
        expect_like(self.name, View(0, "float32", self.shape), place)
        self._comm._end_call(library.goss_tensor_residual(self._handle, place.address), place)
        return out

    def set_residual(self, residual: Any) -> None:
        """Replaces the residual of error feedback by a float32 array."""
        place = view(residual, written=False)
        expect_like(self.name, View(0, "float32", self.shape), place)
        self._comm._check(library.goss_tensor_set_residual(self._handle, place.address))

    def save(self) -> bytes:
        """Returns this rank's codec state, for a checkpoint."""
        return self._save(bytes_room)

    def load(self, state: Any) -> None:
        """Restores what `save` has returned for the same name, type and shape. Takes an array of those bytes, too."""
        saved = memory(state)
        status = library.goss_tensor_load(self._handle, pointer(saved), len(saved))
        if status == Status.MISMATCH:  # No other rank has a part in it, so the words of the status would mislead.
            raise Error(Status.MISMATCH, library.goss_last_error().decode(errors="replace"))
        self._comm._check(status)

    def reset(self) -> None:
        """Clears the codec state. All ranks call this."""
        self._comm._check(library.goss_tensor_reset(self._handle))

    def set_priority(self, priority: int) -> None:
        """The all-reduce with the largest priority sends first. Among equal priorities the order of registration
        decides. The priority is 0 at first, and may differ between ranks."""
        self._comm._check(library.goss_tensor_set_priority(self._handle, priority))

    def stats(self) -> Stats:
        """Returns the `Stats` of this tensor's calls on this rank."""
        return _stats(self._comm, library.goss_tensor_stats, self._handle)

    def close(self) -> None:
        """Waits for the tensor's request, and frees the tensor on this rank."""
        if self._handle:
            self._comm._end_requests(self)
            library.goss_tensor_destroy(self._handle)
            self._handle = ctypes.c_void_p()

    def _mix_ranges(self) -> list[range]:
        """The elements that the next due mix reads, overwrites and corrects: see goss_mix_ranges."""
        found = [(ctypes.c_size_t * 2)() for _ in range(3)]
        self._comm._check(library.goss_mix_ranges(self._handle, *found))
        return [range(offset, offset + count) for offset, count in found]

    def _mix_in_place(self) -> None:
        self._comm._check(library.goss_mix_in_place(self._handle))

    def _correct_drift(self, learning_rate: float) -> None:
        self._comm._check(library.goss_tensor_correct_drift(self._handle, learning_rate))

    def _save(self, room: Room) -> Any:
        return saved_by(lambda *place: self._comm._check(library.goss_tensor_save(self._handle, *place)), room)

    def _drop_residual(self) -> None:
        zeros = bytes(4 * self._form.elements)  # These pages take no memory, since nobody writes them.
        self._comm._check(library.goss_tensor_set_residual(self._handle, zeros))

    def _call(self, function: Callable[..., int], array: Any, *arguments: Any) -> None:
        address = self._address_in_numpy(array)
        if address is not None:
            return self._comm._check(function(self._handle, address, *arguments))
        place = self._place(array)
        return self._comm._end_call(function(self._handle, place.address, *arguments), place)

    def _address_in_numpy(self, array: Any) -> Optional[int]:
        """The short way of `_place`. Returns None unless the array is NumPy's own, and just like the tensor."""
        address = address_in_numpy(array) if self._comm._in_step is None else None
        fits = address is not None and array.shape == self.shape and type_name(array.dtype) == self.dtype
        return address if fits else None

    def _place(self, array: Any) -> View:
        place = view(array)
        if place.dtype != self.dtype or place.shape != self.shape:
            expect_like(self.name, self._form, place)
        if self._comm._in_step is not None:
            self._comm._in_step += array, place
        return place


class ShardedTensor(Tensor):
    """A tensor of which each rank owns some rows: see `Comm.sharded_tensor`. Gradients and weights are two tensors.

    In all calls `data` has the rows of all ranks, and `shard` has this rank's rows, in `shard_shape`. The shard may be
    this rank's own rows in `data`. `stride` is the number of elements from the start of one rank's rows in `data` to
    the start of the next rank's rows. With stride 0 the rows follow each other. A sharded tensor refuses the
    all-reduces, broadcasts and gossip of `Tensor`, with the status UNSUPPORTED.
    """

    def __init__(self, comm: Comm, name: str, form: View, rows: int) -> None:
        super().__init__(comm, name, form._replace(export=None))
        self.shard_shape = (rows, *form.shape[1:])

    def reduce_scatter(self, data: Any, shard: Any, op: str = "sum", *, stride: int = 0) -> Any:
        """Sets `shard` to this rank's rows of the sum or mean of `data`, and returns `shard`."""
        whole, own = self._places(data, shard, stride, gathers=False)
        status = library.goss_reduce_scatter(self._handle, whole.address, stride, own.address, _op(op))
        self._comm._end_call(status, own)
        return shard

    def ireduce_scatter(self, data: Any, shard: Any, op: str = "sum", *, stride: int = 0) -> Request:
        """Starts `reduce_scatter`, and returns a `Request`."""
        request = Request(self._comm, shard, self)
        whole, own = self._places(data, shard, stride, gathers=False)
        request._export, request._places = (data, whole), [own]
        handle = ctypes.byref(request._handle)
        status = library.goss_ireduce_scatter(self._handle, whole.address, stride, own.address, _op(op), handle)
        return self._comm._posted(request, status)

    def allgather(self, shard: Any, data: Any, *, stride: int = 0) -> Any:
        """Sets `data` to the shards of all ranks, with the same bits everywhere, and returns `data`."""
        whole, own = self._places(data, shard, stride, gathers=True)
        self._comm._end_call(library.goss_allgather(self._handle, own.address, whole.address, stride), whole)
        return data

    def iallgather(self, shard: Any, data: Any, *, stride: int = 0) -> Request:
        """Starts `allgather`, and returns a `Request`."""
        request = Request(self._comm, data, self)
        whole, own = self._places(data, shard, stride, gathers=True)
        request._export, request._places = (shard, own), [whole]
        handle = ctypes.byref(request._handle)
        status = library.goss_iallgather(self._handle, own.address, whole.address, stride, handle)
        return self._comm._posted(request, status)

    def _places(self, data: Any, shard: Any, stride: int, *, gathers: bool) -> tuple[View, View]:
        whole, own = view(data, written=gathers), view(shard, written=not gathers)
        if own.dtype != self.dtype or own.elements != math.prod(self.shard_shape):
            refuse(f"the shard of '{self.name}' is {self.shard_shape} {self.dtype}, the array {own.shape} {own.dtype}")
        if own.shape != self.shard_shape:
            expect_like(f"{self.name} (shard)", View(0, self.dtype, self.shard_shape), own)
        if stride < 0:
            refuse(f"stride is {stride}, and must not be negative")
        if stride == 0 or whole.dtype != self.dtype:
            expect_like(self.name, self._form, whole)
        elif whole.elements < (needed := max((each.stop for each in self._parts(stride)), default=0)):
            refuse(f"with stride {stride} '{self.name}' needs {needed} elements, and the array has {whole.elements}")
        if stride > 0 and gathers and isinstance(whole.export, Staged):
            whole.export.parts = self._parts(stride)
        return whole, own

    def _parts(self, stride: int) -> list[slice]:
        """The places of the shards that are not empty."""
        count, parts = ctypes.c_size_t(), []
        for rank in range(self._comm.size):
            self._comm._check(library.goss_tensor_shard(self._handle, rank, None, ctypes.byref(count)))
            parts += [slice(rank * stride, rank * stride + count.value)] if count.value else []
        return parts


@atexit.register
def _close_all() -> None:
    # A program that has failed must not say farewell: the other ranks are to hear of the failure.
    try:
        if not has_failed():
            for comm in reversed(list(_open_communicators)):
                comm.close()
        elif any(comm._open_streams for comm in _open_communicators):
            abort_at_exit()
    finally:
        own_codecs.unregister_all()
