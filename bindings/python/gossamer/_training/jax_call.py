"""`Means` in a program of JAX's."""

from __future__ import annotations

import contextlib
import functools
import os
from collections.abc import Sequence
from typing import Any

import jax
import numpy
from jax.experimental import io_callback

from .._checks.call_order import settlers
from .._core.errors import refuse
from . import xla as _xla
from .means import Means


@functools.cache
def _register(call: Any) -> None:
    jax.ffi.register_ffi_target(_xla.TARGET, jax.ffi.pycapsule(call.goss_xla_average), platform="cpu")


def end_steps() -> None:
    """JAX returns before a step has ended. The error of one that has failed comes when its results are used."""
    with contextlib.suppress(jax.errors.JaxRuntimeError):
        jax.effects_barrier()


settlers.append(end_steps)


def expect_one_device(arrays: Sequence[Any]) -> None:
    """On a mesh XLA would fail with an internal error, or each device would make the call, in any order."""
    for array in arrays:
        devices = jax.typeof(array).sharding.mesh.size
        if devices > 1:
            refuse(
                f"the gradients are on a mesh of {devices} devices, but a rank has one device: start one process for "
                "each device, and do not shard arrays within a process"
            )


def call(means: Means, arrays: Sequence[Any]) -> list[Any]:
    """The means of the arrays. JAX keeps the call even if no result is used, since the other ranks wait for it."""
    expect_one_device(arrays)
    if end_steps not in means.comm._before_close:
        means.comm._before_close.append(end_steps)
    forms = [jax.ShapeDtypeStruct(array.shape, array.dtype) for array in arrays]
    if jax.default_backend() == "cpu":
        if _xla.custom_call() is not None:
            _register(_xla.custom_call())
            in_place = {i: i for i in range(len(arrays))}
            custom = jax.ffi.ffi_call(_xla.TARGET, forms, has_side_effect=True, input_output_aliases=in_place)
            return list(custom(*arrays, group=numpy.int64(means.xla_group)))
        if len(os.sched_getaffinity(0)) == 1:
            refuse(
                "this rank is bound to one core, where JAX's callbacks into Python can hang: give it two "
                f"(mpirun --bind-to none, srun -c 2), or {_xla.HOW_TO_GET}"
            )
    return list(io_callback(means.of_copies, forms, *arrays, ordered=True))
