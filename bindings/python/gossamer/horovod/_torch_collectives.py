"""Horovod's collectives of PyTorch's tensors."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Sequence
from typing import Any, Callable, Optional

import torch

from .._checks.replicas import bytes_of, from_bytes
from .._core.communicator import Comm, can_reduce, codec_for, even_rows
from .._core.errors import Error, refuse
from ._calls import Call
from ._compression import codec_of
from ._job import Average, Max, Min, ProcessSet, Product, Sum, global_process_set, op_of, rank
from ._torch_sparse import reduce_sparse

__all__ = [
    "allgather", "allgather_async", "allreduce", "allreduce_", "allreduce_async", "allreduce_async_", "broadcast",
    "broadcast_", "broadcast_async", "broadcast_async_", "grouped_allgather", "grouped_allgather_async",
    "grouped_allreduce", "grouped_allreduce_", "grouped_allreduce_async", "grouped_allreduce_async_",
    "grouped_reducescatter", "grouped_reducescatter_async", "poll", "reducescatter", "reducescatter_async",
    "sparse_allreduce_async", "synchronize",
]  # fmt: skip

_COMBINE = {Sum: torch.add, Average: torch.add, Min: torch.minimum, Max: torch.maximum, Product: torch.mul}


class Handle:
    """Calls under way. end(results): on the thread that synchronizes."""

    def __init__(self, calls: Sequence[Call], end: Callable[[list[Any]], Any]) -> None:
        self.calls = calls
        self.end = end
        self._result: Any = None

    def result(self) -> Any:
        """Made once: the program may change a tensor after `poll`, and `synchronize` must not write it again."""
        if self._result is None:
            results = [call.wait() for call in self.calls]
            with torch.no_grad():
                self._result = self.end(results)
        return self._result


def poll(handle: Handle) -> bool:
    """Whether an asynchronous call has ended. A call in place has then written its result. Never blocks."""
    if not all(call.done() for call in handle.calls):
        return False
    with contextlib.suppress(Error):  # which `synchronize` raises
        synchronize(handle)
    return True


def synchronize(handle: Handle) -> Any:
    """Waits for an asynchronous call, and returns its result or raises its error."""
    return handle.result()


def _grouped(start: Callable[..., Handle], tensors: Sequence[torch.Tensor], name: Optional[str]) -> Handle:
    handles = [start(tensor, name=name and f"{name}.{i}") for i, tensor in enumerate(tensors)]
    return Handle([each.calls[0] for each in handles], lambda _: [synchronize(each) for each in handles])


def _into(tensor: torch.Tensor, handle: Handle) -> Handle:
    def end(results: list[Any]) -> torch.Tensor:
        tensor.detach().copy_(handle.end(results))
        return tensor

    return Handle(handle.calls, end)


def _on_host(tensor: torch.Tensor) -> torch.Tensor:
    """A copy: the program may go on with its tensor."""
    if tensor.layout is not torch.strided:
        refuse(f"the tensor is {tensor.layout}: pass tensor.to_dense()")
    return tensor.detach().to("cpu", copy=True, memory_format=torch.contiguous_format)


def _scaled(tensor: torch.Tensor, factor: float) -> torch.Tensor:
    if factor == 1:
        return tensor
    wide = torch.promote_types(tensor.dtype, torch.float32 if tensor.is_floating_point() else torch.float64)
    return (tensor.to(wide) * factor).to(tensor.dtype)


class _Differentiable(torch.autograd.Function):
    @staticmethod
    def forward(ctx: Any, tensor: torch.Tensor, start: Callable[[], Handle], back: Callable[..., Any]) -> Any:
        ctx.back = back
        return synchronize(start())

    @staticmethod
    def backward(ctx: Any, gradient: torch.Tensor) -> Any:
        return ctx.back(gradient), None, None


# ---- All-reduce ----


def _reduce(comm: Comm, values: torch.Tensor, op: str, codec: str) -> torch.Tensor:
    """May overwrite the values. The ranks gather the types and operations that the library does not take."""
    if can_reduce(values.dtype, op):
        return comm.allreduce(values, op, codec=codec_for(values.dtype, op, codec))
    if op == Average and not (values.is_floating_point() or values.is_complex()):
        return comm.allreduce(values.to(torch.int64)).div(comm.size, rounding_mode="trunc").to(values.dtype)
    everybodys = [from_bytes(blob, values.dtype) for blob in comm.allgather(bytes_of(values))]
    result = functools.reduce(_COMBINE[op], everybodys).view(values.shape)
    return result / comm.size if op == Average else result


def allreduce_async(
    tensor: torch.Tensor,
    average: Optional[bool] = None,
    name: Optional[str] = None,
    op: Optional[str] = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
    *,
    compression: Optional[str] = None,
) -> Handle:
    """Starts an all-reduce, and returns a handle for `synchronize`. The tensor stays as it is.

    op: hvd.Average (the default), Sum, Min, Max or Product. A mean of integers is rounded towards zero.
    average: the older form of op: False is hvd.Sum.
    name: matches the calls of the ranks in any order. Calls without a name are matched in their order.
    prescale_factor, postscale_factor: multiply the tensor before the reduction, and the result after it.
    compression: a compressor or a codec for sums and means of floats. It remembers nothing between calls.
    """
    op, codec = op_of(average, op), codec_of(compression) or "identity"
    values = _scaled(_on_host(tensor), prescale_factor)
    form = f"the {op} of {list(values.shape)} {values.dtype} by {codec}"
    call = process_set.post("allreduce", name, form, lambda comm: _reduce(comm, values, op, codec))
    return Handle([call], lambda results: _scaled(results[0], postscale_factor).to(tensor.device))


def allreduce_async_(tensor: torch.Tensor, *arguments: Any, **named: Any) -> Handle:
    """Like `allreduce_async`, but `poll` or `synchronize` writes the result into the tensor."""
    return _into(tensor, allreduce_async(tensor, *arguments, **named))


def allreduce_(tensor: torch.Tensor, *arguments: Any, **named: Any) -> torch.Tensor:
    """All-reduces the tensor in place, and returns it. The arguments are those of `allreduce_async`."""
    return synchronize(allreduce_async_(tensor, *arguments, **named))


def allreduce(
    tensor: torch.Tensor,
    average: Optional[bool] = None,
    name: Optional[str] = None,
    compression: Optional[str] = None,
    op: Optional[str] = None,
    *arguments: Any,
    **named: Any,
) -> torch.Tensor:
    """Returns the reduction over all ranks, which can be differentiated. See `allreduce_async` for the arguments."""

    def start() -> Handle:
        return allreduce_async(tensor, average, name, op, *arguments, compression=compression, **named)

    def back(gradient: torch.Tensor) -> torch.Tensor:
        return allreduce(gradient, average, None, compression, op, *arguments, **named)

    return _Differentiable.apply(tensor, start, back)


def grouped_allreduce_async(
    tensors: Sequence[torch.Tensor],
    average: Optional[bool] = None,
    name: Optional[str] = None,
    *rest: Any,
    **named: Any,
) -> Handle:
    """Calls `allreduce_async` for each tensor, and returns one handle for the list of results."""
    return _grouped(lambda tensor, name: allreduce_async(tensor, average, name, *rest, **named), tensors, name)


def grouped_allreduce_async_(
    tensors: Sequence[torch.Tensor],
    average: Optional[bool] = None,
    name: Optional[str] = None,
    *rest: Any,
    **named: Any,
) -> Handle:
    """Calls `allreduce_async_` for each tensor, and returns one handle for the list of results."""
    return _grouped(lambda tensor, name: allreduce_async_(tensor, average, name, *rest, **named), tensors, name)


def grouped_allreduce_(tensors: Sequence[torch.Tensor], *arguments: Any, **named: Any) -> list[torch.Tensor]:
    """All-reduces each tensor in place, and returns the list."""
    return synchronize(grouped_allreduce_async_(tensors, *arguments, **named))


def grouped_allreduce(
    tensors: Sequence[torch.Tensor],
    average: Optional[bool] = None,
    name: Optional[str] = None,
    *rest: Any,
    **named: Any,
) -> list[torch.Tensor]:
    """Returns the list of the results of `allreduce` for each tensor."""
    return [allreduce(tensor, average, name and f"{name}.{i}", *rest, **named) for i, tensor in enumerate(tensors)]


def sparse_allreduce_async(
    tensor: torch.Tensor, name: Optional[str], op: str, process_set: ProcessSet = global_process_set
) -> Callable[[], torch.Tensor]:
    """Starts the hvd.Sum or hvd.Average of a sparse tensor. Returns a function that waits for the sparse result."""
    if not tensor.is_sparse or op not in (Sum, Average):
        refuse(f"the tensor is {tensor.layout}, and op is {op!r}: pass a torch.sparse_coo tensor, and Sum or Average")
    mine = tensor.detach().to("cpu", copy=True)
    form = f"the {op} of {list(mine.shape)} {mine.dtype} with {mine.sparse_dim()} sparse dimensions"
    call = process_set.post("sparse_allreduce", name, form, lambda comm: reduce_sparse(comm, mine, op))
    return lambda: call.wait().to(tensor.device)


# ---- All-gather ----


def allgather_async(
    tensor: torch.Tensor, name: Optional[str] = None, process_set: ProcessSet = global_process_set
) -> Handle:
    """Starts `allgather`, and returns a handle for `synchronize`."""
    values = torch.atleast_1d(_on_host(tensor))

    def make(comm: Comm) -> list[torch.Tensor]:
        blobs = comm.allgather(len(values).to_bytes(8, "little") + bytes_of(values))
        rows = [int.from_bytes(blob[:8], "little") for blob in blobs]
        return [from_bytes(blob[8:], values.dtype).view(n, *values.shape[1:]) for n, blob in zip(rows, blobs)]

    call = process_set.post("allgather", name, f"of rows of {list(values.shape[1:])} {values.dtype}", make)
    return Handle([call], lambda results: torch.cat(results[0]).to(tensor.device))


def allgather(
    tensor: torch.Tensor, name: Optional[str] = None, process_set: ProcessSet = global_process_set
) -> torch.Tensor:
    """Returns the ranks' tensors one below the other. They may have different numbers of rows."""
    handle = allgather_async(tensor, name, process_set)

    def back(gradient: torch.Tensor) -> torch.Tensor:
        rows = [len(part) for part in handle.calls[0].wait()]
        return allreduce(gradient, process_set=process_set).split(rows)[process_set.rank()].reshape(tensor.shape)

    return _Differentiable.apply(tensor, lambda: handle, back)


def grouped_allgather_async(
    tensors: Sequence[torch.Tensor], name: Optional[str] = None, process_set: ProcessSet = global_process_set
) -> Handle:
    """Calls `allgather_async` for each tensor, and returns one handle for the list of results."""
    return _grouped(functools.partial(allgather_async, process_set=process_set), tensors, name)


def grouped_allgather(
    tensors: Sequence[torch.Tensor], name: Optional[str] = None, process_set: ProcessSet = global_process_set
) -> list[torch.Tensor]:
    """Returns the list of the results of `allgather` for each tensor."""
    return [allgather(tensor, name and f"{name}.{i}", process_set) for i, tensor in enumerate(tensors)]


# ---- Reduce-scatter ----


def reducescatter_async(
    tensor: torch.Tensor,
    name: Optional[str] = None,
    op: str = Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    *,
    compression: Optional[str] = None,
) -> Handle:
    """Starts `reducescatter`, and returns a handle for `synchronize`."""
    if tensor.dim() == 0 or op not in (Sum, Average):
        refuse(f"the tensor has the shape {list(tensor.shape)}, and op is {op!r}: pass rows, and hvd.Sum or Average")
    codec = codec_of(compression) or "identity"
    values = _scaled(_on_host(tensor), prescale_factor)

    def make(comm: Comm) -> torch.Tensor:
        rows = even_rows(len(values), comm.size)
        if not values.is_floating_point():
            return _reduce(comm, values, op, codec).split(rows)[comm.rank].clone()
        sharded = process_set._own_calls().shards.take(values, rows, codec)
        return sharded.reduce_scatter(values, values.new_empty(sharded.shard_shape), op)

    call = process_set.post("reducescatter", name, f"the {op} of {list(values.shape)} {values.dtype} by {codec}", make)
    return Handle([call], lambda results: _scaled(results[0], postscale_factor).to(tensor.device))


def reducescatter(
    tensor: torch.Tensor,
    name: Optional[str] = None,
    compression: Optional[str] = None,
    op: str = Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
) -> torch.Tensor:
    """Returns this rank's rows of the hvd.Average or hvd.Sum over all ranks, which can be differentiated. The rows are
    divided evenly, and the first ranks get the rows that are left over. The arguments are as in `allreduce_async`."""

    def start() -> Handle:
        factors = prescale_factor, postscale_factor
        return reducescatter_async(tensor, name, op, process_set, *factors, compression=compression)

    def back(gradient: torch.Tensor) -> torch.Tensor:
        """The gradient of `allgather` is a mean. So, as in Horovod, this gradient is larger by the number of ranks."""
        factor = prescale_factor * postscale_factor * (len(process_set.ranks) if op == Sum else 1)
        return allgather(gradient * factor, process_set=process_set)

    return _Differentiable.apply(tensor, start, back)


def grouped_reducescatter_async(
    tensors: Sequence[torch.Tensor], name: Optional[str] = None, *rest: Any, **named: Any
) -> Handle:
    """Calls `reducescatter_async` for each tensor, and returns one handle for the list of results."""
    return _grouped(lambda tensor, name: reducescatter_async(tensor, name, *rest, **named), tensors, name)


def grouped_reducescatter(
    tensors: Sequence[torch.Tensor], name: Optional[str] = None, *rest: Any, **named: Any
) -> list[torch.Tensor]:
    """Returns the list of the results of `reducescatter` for each tensor."""
    return [reducescatter(tensor, name and f"{name}.{i}", *rest, **named) for i, tensor in enumerate(tensors)]


# ---- Broadcast ----


def broadcast_async(
    tensor: torch.Tensor, root_rank: int, name: Optional[str] = None, process_set: ProcessSet = global_process_set
) -> Handle:
    """Starts `broadcast`, and returns a handle for `synchronize`."""
    root, values = process_set.place_of(root_rank), _on_host(tensor)
    form = f"of {list(values.shape)} {values.dtype} from rank {root_rank}"
    call = process_set.post("broadcast", name, form, lambda comm: comm.broadcast(values, root))
    return Handle([call], lambda results: results[0].to(tensor.device))


def broadcast_async_(tensor: torch.Tensor, *arguments: Any, **named: Any) -> Handle:
    """Like `broadcast_async`, but `poll` or `synchronize` writes the result into the tensor."""
    return _into(tensor, broadcast_async(tensor, *arguments, **named))


def broadcast_(tensor: torch.Tensor, *arguments: Any, **named: Any) -> torch.Tensor:
    """Overwrites the tensor with that of `root_rank`, and returns it."""
    return synchronize(broadcast_async_(tensor, *arguments, **named))


def broadcast(
    tensor: torch.Tensor, root_rank: int, name: Optional[str] = None, process_set: ProcessSet = global_process_set
) -> torch.Tensor:
    """Returns a copy of the tensor of `root_rank`, which is a rank of the job, also within a process set."""

    def back(gradient: torch.Tensor) -> torch.Tensor:
        mean = allreduce(gradient, process_set=process_set)
        return mean if rank() == root_rank else torch.zeros_like(mean)

    return _Differentiable.apply(tensor, lambda: broadcast_async(tensor, root_rank, name, process_set), back)
