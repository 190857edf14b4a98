"""The means of all gradients of a step in one call, which frameworks that trace their programs can hold."""

from __future__ import annotations

import array
import contextlib
import functools
from collections.abc import Sequence
from typing import Any, Optional

import numpy

from .._checks.call_order import RollCall
from .._checks.replicas import difference
from .._core.arrays import View
from .._core.communicator import Comm, Tensor
from .._core.errors import Error, refuse
from . import xla as _xla
from .tensors import SMALL


def form_of(values: Any, codec: Optional[str] = None) -> tuple[View, Optional[str]]:
    """Of an array or a tracer of any framework. Small ones go uncompressed."""
    dtype = getattr(values.dtype, "name", None) or str(values.dtype).removeprefix("torch.")
    form = View(0, dtype, tuple(values.shape))
    return form, codec if form.elements >= SMALL else "identity"


class Review:
    """Checks that all ranks are in the same step, with the same weights. It takes the step's *report*: two checksums
    for each of `names`, and then any numbers of which the ranks want the maxima."""

    def __init__(self, roll_call: RollCall, call: str, names: Sequence[str], cure: str) -> None:
        self.compares_weights = True
        self._roll_call = roll_call
        self._call = call
        self._names = names
        self._cure = cure

    def __call__(self, report: Sequence[float]) -> Sequence[float]:
        """Returns the largest of each number over all ranks."""
        notes = self._roll_call.answer(self._call, array.array("f", report).tobytes())
        if notes is None:
            return report
        everybodys = [array.array("f", note) for note in notes]
        found = difference(self._names, everybodys) if self.compares_weights else None
        if found:
            refuse(f"{found}, and averaged gradients never bring different weights together: {self._cure}")
        return numpy.max(everybodys, axis=0).tolist()


class Means:
    """All-reduces an array for each of a list of tensors. With a `review` there is one more array, of float32: the
    report, which the review replaces while the gradients travel."""

    def __init__(self, comm: Comm, tensors: Sequence[Tensor], review: Optional[Review] = None) -> None:
        self.comm = comm
        self.tensors = tensors
        self.review = review

    def of_copies(self, *arrays: Any) -> list[Any]:
        """For callbacks, whose arrays are read-only."""
        return self.in_place([numpy.array(each, order="C") for each in arrays])

    def in_place(self, arrays: list[Any]) -> list[Any]:
        """arrays: of NumPy or PyTorch."""
        requests = [tensor.iallreduce(each, "mean") for tensor, each in zip(self.tensors, arrays)]
        try:
            if self.review is not None:
                report = arrays[-1]
                report[:] = getattr(report, "new_tensor", numpy.array)(self.review(report.tolist()))
        finally:
            for request in requests:
                with contextlib.suppress(Error):  # the review's error says more
                    request.wait()
        for request in requests:
            request.wait()
        return arrays

    @functools.cached_property
    def xla_group(self) -> int:
        return _xla.group_of(self.comm, self.tensors, self.review)
