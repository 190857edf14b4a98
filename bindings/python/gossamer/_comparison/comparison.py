"""The library's comparison of codecs, whose ranks are threads."""

from __future__ import annotations

import ctypes
import traceback
from collections.abc import Sequence
from typing import Callable, NamedTuple

from .._core import library as _library
from .._core.errors import c_text, cause_of, check
from .._core.library import library
from .gradients import Array


class CodecFigures(NamedTuple):
    """What `compare_codecs` has found of one codec. Errors are relative, in the L2 norm. A figure that the gradients
    cannot give is NaN."""

    codec: str  # The spec.
    bytes: float  # The mean bytes that a rank sends in a call.
    ratio: float  # The compression ratio, against an uncompressed ring.
    error: float  # The error of a single call's mean.
    lasting_error: float  # The error of the sum of all calls' means, which error feedback lowers.
    residual: str  # "none", "bounded", "grows" or "explodes".
    residual_size: float  # The norm of the last residual, divided by that of a gradient.
    speed: float  # The GB/s of gradients that one core encodes and decodes.
    failure: str = ""  # Why the codec has no further figures.


class Comparison:
    """A goss_comparison."""

    def __init__(self, ranks: int, calls: int, gradients: int, sample: int) -> None:
        self._handle = ctypes.c_void_p()
        self.notes: list[str] = []
        check(library.goss_comparison_create(ranks, calls, gradients, sample, ctypes.byref(self._handle)))

    def add(self, gradient: Sequence[Array]) -> None:
        descriptors = (_library.TensorDescriptor * len(gradient))(*map(_descriptor_of, gradient))
        addresses = (ctypes.c_void_p * len(gradient))(*(array.address for array in gradient))
        check(library.goss_comparison_add(self._handle, len(gradient), descriptors, addresses))

    def run(self, codec: str, show_call: Callable[[int], None]) -> CodecFigures:
        raised: list[BaseException] = []

        def goes_on(call: int) -> int:
            try:
                show_call(call)
            except BaseException as error:
                raised.append(error)
            return not raised

        found = _library.Figures(ctypes.sizeof(_library.Figures))
        callback = _library.GoesOn(goes_on)
        status = library.goss_comparison_run(self._handle, codec.encode(), callback, ctypes.byref(found))
        if raised:
            raise raised[0]
        check(status)
        self.notes = found.notes.decode(errors="replace").splitlines()
        failure = found.failure.decode(errors="replace")
        if (cause := cause_of(failure)) is not None:
            failure += "\n" + "".join(traceback.format_exception(type(cause), cause, cause.__traceback__)).rstrip()
        figures = found.bytes, found.ratio, found.error, found.lasting_error
        return CodecFigures(codec, *figures, found.residual.decode(), found.residual_size, found.speed, failure)

    def close(self) -> None:
        library.goss_comparison_destroy(self._handle)
        self._handle.value = None


def _descriptor_of(array: Array) -> _library.TensorDescriptor:
    shape = array.shape or (1,)
    name, dims = c_text("a name", array.name, "weight"), (ctypes.c_size_t * len(shape))(*shape)
    size, codec = ctypes.sizeof(_library.TensorDescriptor), b"identity" if array.is_exact else None
    return _library.TensorDescriptor(size, name, array.dtype, len(shape), dims, codec)
