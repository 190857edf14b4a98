"""The means of all gradients of a step in one call, which frameworks that trace their programs can hold."""

from __future__ import annotations

import ctypes
import functools
from collections.abc import Sequence
from typing import Any, Optional

import numpy

from . import _xla
from ._arrays import View
from ._communicator import Comm, Tensor
from ._errors import refuse
from ._tensors import SMALL

DIFFERENT = (
    "gossamer: the ranks have different weights, which averaged gradients never bring together. Begin with "
    "callbacks=[gossamer.keras.SameStart()], and give all ranks the same learning rate"
)


def form_of(array: Any, codec: Optional[str] = None) -> tuple[View, Optional[str]]:
    """Of an array or a tracer of any framework. Small ones go uncompressed."""
    dtype = getattr(array.dtype, "name", None) or str(array.dtype).removeprefix("torch.")
    form = View(0, dtype, tuple(array.shape))
    return form, codec if form.elements >= SMALL else "identity"


class Means:
    """All-reduces a list of tensors. With a `tolerance` the last tensor is a sample of the weights, and ranks fail if
    their sample differs from the mean sample by more than that share of the mean's largest element."""

    def __init__(self, comm: Comm, tensors: Sequence[Tensor], tolerance: Optional[ctypes.c_float] = None) -> None:
        self.comm = comm
        self.tensors = tensors
        self._tolerance = tolerance

    def of_copies(self, *arrays: Any) -> list[Any]:
        """For callbacks, whose arrays are read-only."""
        return self.in_place([numpy.array(array, order="C") for array in arrays])

    def in_place(self, arrays: list[Any]) -> list[Any]:
        sample = None if self._tolerance is None else arrays[-1] + 0
        requests = [tensor.iallreduce(array, "mean") for tensor, array in zip(self.tensors, arrays)]
        for request in requests:
            request.wait()
        if self._tolerance is not None:
            if float(abs(sample - arrays[-1]).max()) > self._tolerance.value * float(abs(arrays[-1]).max()):
                refuse(DIFFERENT)
        return arrays

    @functools.cached_property
    def xla_group(self) -> int:
        return _xla.group_of(self.comm, self.tensors, self._tolerance, DIFFERENT)
