"""libgossamer_xla.so: the custom call by which programs that XLA has compiled average, without copies for Python."""

from __future__ import annotations

import ctypes
import functools
import os
from collections.abc import Sequence
from typing import Any, Callable, Optional

from .._core.communicator import Comm, Tensor
from .._core.library import library

TARGET = "gossamer_average"
HOW_TO_GET = "install Gossamer again, after JAX or TensorFlow, so that libgossamer_xla.so is built (docs/keras.md)"

_Review = Callable[[Sequence[float]], Sequence[float]]
# goss_xla_review of bindings/xla/average.cpp
_ReviewInC = ctypes.CFUNCTYPE(None, ctypes.POINTER(ctypes.c_float), ctypes.c_size_t, ctypes.c_void_p, ctypes.c_size_t)


@functools.cache
def custom_call() -> Optional[Any]:
    """The library, which lies beside libgossamer. None if it was not built, or under GOSSAMER_XLA=off."""
    if os.environ.get("GOSSAMER_XLA") == "off":
        return None
    try:
        found = ctypes.CDLL(os.path.join(os.path.dirname(library._name), "libgossamer_xla.so"))
    except OSError:
        return None
    found.goss_xla_add_group.restype = ctypes.c_int64
    found.goss_xla_add_group.argtypes = [ctypes.c_void_p, ctypes.c_int, ctypes.c_void_p]
    found.goss_xla_forget.argtypes = [ctypes.c_int64]
    found.goss_xla_register.argtypes = [ctypes.c_void_p]
    return found


def group_of(comm: Comm, tensors: Sequence[Tensor], review: Optional[_Review]) -> int:
    """The number by which a custom call names these tensors, until the communicator is closed."""
    call: Any = custom_call()
    handles = (ctypes.c_void_p * len(tensors))(*(tensor.handle for tensor in tensors))
    in_c = None if review is None else _in_c(review)
    number = call.goss_xla_add_group(handles, len(handles), in_c)
    # Compiled programs may outlive all other references to what the group points to. First in the list, so that the
    # group is forgotten last.
    comm._before_close.insert(0, lambda _kept=(tensors, in_c): call.goss_xla_forget(number))  # type: ignore[misc]
    return number


def _in_c(review: _Review) -> Any:
    def call(report: Any, count: int, message: int, capacity: int) -> None:
        try:
            (ctypes.c_float * count).from_address(ctypes.addressof(report.contents))[:] = list(review(report[:count]))
        except Exception as error:  # no exception passes through C
            text = (str(error) or repr(error)).encode()[:capacity]
            ctypes.memmove(message, text, len(text))

    return _ReviewInC(call)
