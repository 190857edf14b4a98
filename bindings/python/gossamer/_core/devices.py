"""Tensors of PyTorch on accelerators. The library works on the memory of NVIDIA's GPUs. A tensor on any other
accelerator is *staged*: the library gets a copy in pinned host memory.

PyTorch is loaded whenever these functions are called.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import sys
from collections.abc import Sequence
from typing import Any, Optional

from .errors import refuse
from .states import ask_for_huge_pages


def accelerator_of(device: Any) -> Any:
    """PyTorch's module for this kind of device, such as torch.cuda or torch.xpu."""
    return getattr(sys.modules["torch"], device.type, None)


def on_device(device: Any) -> contextlib.AbstractContextManager[Any]:
    """Makes the device this thread's current device for a while."""
    guard = getattr(accelerator_of(device), "device", None) if device.type != "cpu" else None
    return contextlib.nullcontext() if guard is None else guard(device)


def current_stream(device: Any) -> Any:
    """None for a device without streams."""
    find = getattr(accelerator_of(device), "current_stream", None) if device.type != "cpu" else None
    return None if find is None else find(device)


def await_device(device: Any) -> None:
    """Returns when this thread's stream on the device has done its work."""
    stream = current_stream(device)
    if stream is not None:
        stream.synchronize()


@functools.lru_cache(maxsize=None)
def _cuda_driver() -> Optional[ctypes.CDLL]:
    """To be asked only when there is an array that says that it belongs to CUDA."""
    try:
        return ctypes.CDLL("libcuda.so.1", os.RTLD_NOLOAD | os.RTLD_LAZY)
    except OSError:
        return None


def is_nvidia(device: Any) -> bool:
    """Under ROCm a device is called "cuda", too."""
    return device.type == "cuda" and sys.modules["torch"].version.hip is None and _cuda_driver() is not None


def is_staged(tensor: Any) -> bool:
    return tensor.device.type != "cpu" and not is_nvidia(tensor.device)


def await_cuda_stream(stream: int, address: int) -> None:
    """Returns when a CUDA stream has done its work. The streams 1 and 2 are the default streams of the context that
    has the memory at `address`."""
    driver = _cuda_driver()
    if driver is None:
        refuse("the array is of CUDA, and the program has not loaded NVIDIA's driver: pass a copy in host memory")
    context, attribute = ctypes.c_void_p(), ctypes.c_int(1)  # CU_POINTER_ATTRIBUTE_CONTEXT
    answer = ctypes.pointer(ctypes.pointer(context))
    driver.cuPointerGetAttributes(1, ctypes.byref(attribute), answer, ctypes.c_uint64(address))
    has_entered = bool(context) and driver.cuCtxPushCurrent_v2(context) == 0
    error = driver.cuStreamSynchronize(ctypes.c_void_p(stream))
    if has_entered:
        driver.cuCtxPopCurrent_v2(ctypes.byref(context))
    # Memory of cudaMallocAsync has no context. The library waits for the default stream of such memory by itself.
    if error != 0 and (has_entered or stream != 1):
        refuse(f"CUDA error {error} while waiting for the stream of the array")


def host_memory(shape: Sequence[int], dtype: Any, device: Any) -> Any:
    """An empty tensor for copies from and to the device: pinned, if the accelerator can pin."""
    torch = sys.modules["torch"]
    if device.type != "cpu":
        with on_device(device), contextlib.suppress(RuntimeError):
            return torch.empty(shape, dtype=dtype, device="cpu", pin_memory=True)
    memory = torch.empty(shape, dtype=dtype, device="cpu")
    ask_for_huge_pages(memory.data_ptr(), memory.numel() * memory.element_size())
    return memory


class Staged:
    """The copy of a tensor for one call.

    Attributes:
        parts: The call writes only these slices of the flat tensor.
    """

    def __init__(self, tensor: Any, written: bool) -> None:
        self._tensor = tensor.data.view(-1)  # The library's writes count no version of a tensor.
        self.copy = host_memory(self._tensor.shape, tensor.dtype, tensor.device).copy_(self._tensor)
        self.parts = [slice(None)] if written else []

    def write_back(self) -> None:
        """Returns when the device has the values."""
        with sys.modules["torch"].inference_mode():
            for part in self.parts:
                self._tensor[part].copy_(self.copy[part])


Copy = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t, ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)


def copier_of(memory: Any) -> Any:
    """A goss_copy for a flat tensor."""
    torch = sys.modules["torch"]
    stream = current_stream(memory.device)

    def copy(_context: int, offset: int, address: int, count: int, to_host: int) -> int:
        try:
            host = torch.frombuffer((ctypes.c_char * count).from_address(address), dtype=torch.uint8)
            if stream is not None:
                stream.synchronize()
            with torch.inference_mode():
                part = memory.view(torch.uint8)[offset : offset + count]
                host.copy_(part) if to_host else part.copy_(host)
        except Exception:  # No exception passes through C.
            sys.excepthook(*sys.exc_info())
            return 1
        return 0

    return Copy(copy)
