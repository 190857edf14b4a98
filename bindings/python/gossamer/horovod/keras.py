"""Horovod's calls for Keras 3, under any backend: import this module as `hvd` (docs/horovod.md)."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, NoReturn, Optional

import keras
import numpy

from .._checks.call_order import RollCall
from .._core.communicator import Comm, can_reduce, codec_for
from .._core.config import with_defaults
from .._core.errors import refuse
from ..keras import _callbacks, _optimizer
from . import _job, _missing
from . import _keras_callbacks as callbacks
from ._compression import codec_of
from ._job import *  # noqa: F403

# ruff: noqa: F405 (most of these names come from the import by *)
__all__ = [
    "Average", "Compression", "DistributedOptimizer", "HorovodInternalError", "Max", "Min", "ProcessSet", "Product",
    "Sum", "add_process_set", "allgather", "allgather_object", "allreduce", "barrier", "broadcast", "broadcast_object",
    "broadcast_variables", "callbacks", "ccl_built", "cross_rank", "cross_size", "cuda_built", "ddl_built",
    "global_process_set", "gloo_built", "gloo_enabled", "init", "is_homogeneous", "is_initialized", "join",
    "load_model", "local_rank", "local_size", "mpi_built", "mpi_enabled", "mpi_threads_supported", "nccl_built", "rank",
    "remove_process_set", "rocm_built", "shutdown", "size",
]  # fmt: skip


def DistributedOptimizer(
    optimizer: Any,
    name: Optional[str] = None,
    device_dense: str = "",
    device_sparse: str = "",
    compression: Optional[str] = None,
    sparse_as_dense: bool = False,
    gradient_predivide_factor: float = 1.0,
    op: str = _job.Average,
    backward_passes_per_step: int = 1,
    process_set: _job.ProcessSet = _job.global_process_set,
    **unused: Any,
) -> Any:
    """Returns an optimiser that averages the gradients first, as `gossamer.keras.average` does. The call itself sends
    nothing: the ranks connect when they begin to train.

    compression: hvd.Compression.none, hvd.Compression.fp16, or any codec, such as "int8".
    process_set: the ranks that average with each other.
    op: must be hvd.Average.
    backward_passes_per_step: must be 1. Give the optimiser gradient_accumulation_steps instead.
    The other arguments tune how Horovod sends gradients, and have no effect here.
    """
    unknown = unused.keys() - {"average_aggregated_gradients", "num_groups", "groups", "scale_local_gradients"}
    if unknown:
        refuse(f"DistributedOptimizer has no argument {', '.join(sorted(unknown))}")
    if op != _job.Average:
        refuse(f"op is {op!r}: an optimiser of Keras takes hvd.Average; multiply the learning rate for a sum")
    if backward_passes_per_step != 1:
        refuse(
            f"give the optimiser gradient_accumulation_steps={backward_passes_per_step}, not backward_passes_per_step"
        )
    codec = codec_of(compression)
    config = with_defaults(f"codec={codec}" if codec else "", **_optimizer.DEFAULTS)

    def connect(state: _optimizer.State) -> RollCall:
        roll_call = _optimizer.roll_call_on(process_set._connect(config, state))
        process_set._roll_calls.append(roll_call)
        return roll_call

    return _optimizer.averaged(optimizer, connect)


def load_model(
    filepath: Any,
    custom_optimizers: Optional[Sequence[type]] = None,
    custom_objects: Optional[dict[str, Any]] = None,
    compression: Optional[str] = None,
) -> Any:
    """Loads a saved model, and makes its optimiser a DistributedOptimizer. A single rank may call this.

    custom_optimizers, custom_objects: classes that Keras needs to rebuild the model.
    """
    objects = {**{kind.__name__: kind for kind in custom_optimizers or ()}, **(custom_objects or {})}
    model = keras.saving.load_model(filepath, custom_objects=objects)
    if getattr(model, "optimizer", None) is not None:
        model.optimizer = DistributedOptimizer(model.optimizer, compression=compression)
    return model


def _array_of(value: Any) -> Any:
    """A copy."""
    return numpy.array(keras.ops.convert_to_numpy(value) if keras.ops.is_tensor(value) else value, order="C")


def _gathered(comm: Comm, array: Any) -> list[Any]:
    shapes = map(json.loads, comm.allgather(json.dumps(array.shape).encode()))
    blobs = comm.allgather(array.tobytes())
    return [numpy.frombuffer(blob, array.dtype).reshape(shape) for blob, shape in zip(blobs, shapes)]


def allreduce(
    value: Any,
    name: Optional[str] = None,
    average: Optional[bool] = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    op: Optional[str] = None,
    compression: Optional[str] = None,
) -> Any:
    """Returns the reduction of a number or an array over all ranks, as NumPy's. Not for compiled functions.

    op: hvd.Average (the default), Sum, Min, Max or Product.
    average: the older form of op: False is hvd.Sum.
    prescale_factor, postscale_factor: multiply the value before the reduction, and the result after it.
    compression: a compressor or a codec for sums and means of floats.
    """
    op, codec = _job.op_of(average, op), codec_of(compression) or "identity"
    array = _array_of(value)
    array = _array_of(array * prescale_factor) if prescale_factor != 1 else array

    def make(comm: Comm) -> Any:
        # As in NumPy, a sum of signed integers has 64 bits, and their mean is a float.
        if array.dtype.kind == "i" and op == _job.Sum:
            return comm.allreduce(array.astype("int64"))
        if array.dtype.kind == "i" and op == _job.Average:
            return comm.allreduce(array.astype("float64"), codec="identity") / comm.size
        if can_reduce(array.dtype, op):
            return comm.allreduce(array, op, codec=codec_for(array.dtype, op, codec))
        return getattr(numpy, "prod" if op == _job.Product else op)(_gathered(comm, array), axis=0)

    result = _job.global_process_set.post("allreduce", name, f"the {op} of {array.shape} {array.dtype}", make).wait()
    return numpy.asarray(result * postscale_factor if postscale_factor != 1 else result)[()]


def allgather(value: Any, name: Optional[str] = None) -> Any:
    """Returns the ranks' arrays one below the other, as NumPy's. They may have different numbers of rows."""
    array = numpy.atleast_1d(_array_of(value))
    form = f"of rows of {array.shape[1:]} {array.dtype}"
    return numpy.concatenate(
        _job.global_process_set.post("allgather", name, form, lambda c: _gathered(c, array)).wait()
    )


def broadcast(value: Any, root_rank: int, name: Optional[str] = None) -> Any:
    """Returns the number or array of `root_rank`, as NumPy's."""
    root, array = _job.global_process_set.place_of(root_rank), _array_of(value)
    form = f"of {array.shape} {array.dtype} from rank {root_rank}"
    return _job.global_process_set.post("broadcast", name, form, lambda comm: comm.broadcast(array, root)).wait()[()]


def broadcast_variables(variables: Sequence[Any], root_rank: int) -> None:
    """Assigns the values that the variables have on `root_rank` to those of all ranks."""
    root, listed = _job.global_process_set.place_of(root_rank), list(variables)
    _job.global_process_set.post(
        "broadcast_variables", None, f"from rank {root_rank}", lambda c: _callbacks.broadcast_variables(c, listed, root)
    ).wait()


def __getattr__(name: str) -> NoReturn:
    _missing.lacks(__name__, name)
