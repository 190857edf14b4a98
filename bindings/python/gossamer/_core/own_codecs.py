"""Codecs that a program writes in Python."""

from __future__ import annotations

import contextlib
import ctypes
import os
import threading
import traceback
from typing import Any, Callable, NamedTuple, Optional

from . import library as _library
from .errors import c_text, check, keep_cause, kind_of, refuse
from .library import library
from .signals import keep_interruption

registered: dict[str, None] = {}  # The names are in the order of their registration.
_kept: list[_library.Codec] = []  # Tensors may use the callbacks of a codec that has been replaced.
_errors: dict[int, ctypes.Array[ctypes.c_char]] = {}  # The library reads a thread's last error after the callback.
_inherited: set[str] = set()
_one_at_a_time = threading.RLock()  # One lock serves all codecs, since they may share a compressor.


def _begin_in_child() -> None:
    global _one_at_a_time
    _one_at_a_time = threading.RLock()  # A thread of the parent may hold the old lock.
    _inherited.update(registered)


os.register_at_fork(after_in_child=_begin_in_child)


class Chunk(NamedTuple):
    """The part of a tensor that a codec's function gets. The values follow each other in row-major order."""

    offset: int  # The index of the chunk's first value in the tensor.
    count: int  # type: ignore[assignment]  # The number of values.
    shape: tuple[int, ...]  # The shape of the whole tensor.
    seed: int  # A seed for `encode`, which differs between ranks, calls and chunks. `decode` gets 0.


def _chunk_of(chunk: Any) -> Chunk:
    return Chunk(chunk.offset, chunk.count, tuple(chunk.dims[: chunk.ndim]), chunk.seed)


def _reporting(work: Callable[..., None], is_thread_safe: bool) -> Callable[..., Optional[int]]:
    """Returns a callback that returns the text of an exception. ctypes would print the exception, and go on."""

    def callback(_context: object, chunk: Any, *arguments: Any) -> Optional[int]:
        try:
            with contextlib.nullcontext() if is_thread_safe else _one_at_a_time:
                work(chunk.contents, *arguments)
        except BaseException as error:
            if not isinstance(error, Exception):
                keep_interruption(error)
            own = [each for each in traceback.extract_tb(error.__traceback__) if each.filename != __file__]
            place = f" ({os.path.basename(own[0].filename)}, line {own[0].lineno})" if own else ""
            words = traceback.format_exception_only(type(error), error)[-1].strip() + place
            keep_cause(words, error)
            text = _errors[threading.get_ident()] = ctypes.create_string_buffer(words.encode(errors="replace"))
            return ctypes.addressof(text)
        return None

    return callback


def _floats_at(address: int, count: int) -> Any:
    import numpy

    return numpy.frombuffer((ctypes.c_float * count).from_address(address), numpy.float32)


def _as_buffer(payload: Any) -> Any:
    """NumPy lacks some of PyTorch's types, such as bfloat16."""
    if not hasattr(payload, "detach"):
        return payload
    import torch

    return payload.detach().cpu().contiguous().view(-1).view(torch.uint8).numpy()


def _as_numpy(values: Any) -> Any:
    if not hasattr(values, "detach"):
        return values
    return (values.float() if values.is_floating_point() else values).detach().cpu().numpy()


def register_codec(
    name: str,
    encode: Callable[[Any, Chunk], Any],
    decode: Callable[[bytes, Chunk], Any],
    *,
    version: str = "",
    bits: float = 8,
    thread_safe: bool = False,
) -> None:
    """Adds a codec to this process, which a configuration can then name (docs/contributing/extending.md). All ranks
    must register the codec before they make a communicator. Registering a name again affects later tensors, and later
    calls without a tensor.

    The functions run on any thread, but one at a time, and must not use Gossamer. An exception in them fails the call
    on all ranks. On its own rank it becomes the `__cause__` of the error.

    encode: `encode(values, chunk)` gets a flat NumPy array of float32 and a `Chunk`. It returns bytes or an array.
    decode: `decode(payload, chunk)` gets these bytes, and returns `chunk.count` values. The same payload must give
    the same bits on all ranks.
    version: ranks with different versions get `MISMATCH`.
    bits: the usual bits for a value, by which the library chooses the size of chunks.
    thread_safe: whether several threads may run the functions at the same time.
    """
    for role, function in ("encode", encode), ("decode", decode):
        if not callable(function):
            refuse(f"{role} is {kind_of(function)}: pass a function")

    def write_payload(chunk: Any, values: int, payload: int, size: Any) -> None:
        result = _as_buffer(encode(_floats_at(values, chunk.count).copy(), _chunk_of(chunk)))
        try:
            data = memoryview(result).tobytes()
        except TypeError:
            raise TypeError(f"encode has returned {type(result).__name__}: return bytes, or one array") from None
        size[0] = len(data)
        if len(data) <= chunk.capacity:
            ctypes.memmove(payload, data, len(data))

    def write_values(chunk: Any, payload: int, size: int, values: int) -> None:
        import numpy

        result = numpy.asarray(_as_numpy(decode(ctypes.string_at(payload, size), _chunk_of(chunk))))
        if result.size != chunk.count or result.dtype.kind not in "fiu":
            raise ValueError(f"decode has returned {result.size} of {result.dtype}, and not {chunk.count} floats")
        _floats_at(values, chunk.count)[:] = result.reshape(-1)

    callbacks = (
        _library.Encode(_reporting(write_payload, thread_safe)),
        _library.Decode(_reporting(write_values, thread_safe)),
    )
    texts = c_text("name", name, "my_codec"), c_text("version", version, "1")
    codec = _library.Codec(ctypes.sizeof(_library.Codec), texts[0], *callbacks, texts[1], bits)
    check(library.goss_codec_register(ctypes.byref(codec)))
    _kept.append(codec)
    registered[name] = None


def unregister_all() -> None:
    """Waits for the callbacks that run. A thread that called Python during the interpreter's end would crash. A forked
    child must not wait for the threads of its parent."""
    for name in registered.keys() - _inherited:
        library.goss_codec_unregister(name.encode())
