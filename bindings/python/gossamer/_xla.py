"""libgossamer_xla.so: the custom call by which programs that XLA has compiled average, without Python."""

from __future__ import annotations

import ctypes
import functools
import os
from collections.abc import Sequence
from typing import Any, Optional

from ._communicator import Comm, Tensor
from ._library import library

TARGET = "gossamer_average"
HOW_TO_GET = "install Gossamer again, after JAX or TensorFlow, so that libgossamer_xla.so is built (docs/keras.md)"


@functools.cache
def custom_call() -> Optional[Any]:
    """The library, which lies beside libgossamer. None if it was not built, or under GOSSAMER_XLA=off."""
    if os.environ.get("GOSSAMER_XLA") == "off":
        return None
    try:
        found = ctypes.CDLL(os.path.join(os.path.dirname(library._name), "libgossamer_xla.so"))
    except OSError:
        return None
    found.goss_xla_group.restype = ctypes.c_int64
    found.goss_xla_group.argtypes = [ctypes.c_void_p, ctypes.c_int, ctypes.c_void_p, ctypes.c_char_p]
    found.goss_xla_forget.argtypes = [ctypes.c_int64]
    found.goss_xla_register.argtypes = [ctypes.c_void_p]
    return found


def group_of(comm: Comm, tensors: Sequence[Tensor], tolerance: Optional[ctypes.c_float], different: str) -> int:
    """The number by which a custom call names these tensors, until the communicator is closed."""
    call: Any = custom_call()
    handles = (ctypes.c_void_p * len(tensors))(*(tensor.handle for tensor in tensors))
    number = call.goss_xla_group(
        handles, len(handles), None if tolerance is None else ctypes.byref(tolerance), different.encode()
    )
    # Compiled programs may outlive all other references to what the group points to. First in the list, so that the
    # group is forgotten last.
    comm._before_close.insert(0, lambda _kept=(tensors, tolerance): call.goss_xla_forget(number))  # type: ignore[misc]
    return number
