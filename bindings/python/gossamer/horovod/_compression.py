"""hvd.Compression"""

from __future__ import annotations

from typing import Any, Optional

from .._core.errors import refuse


class _Compressor(str):
    """The name of a codec, with the two methods of Horovod's compressors, which some scripts call themselves."""

    def compress(self, tensor: Any) -> tuple[Any, Any]:
        """Returns the compressed tensor, and a context for `decompress`."""
        if self == "fp16" and "float" in str(tensor.dtype):
            return _cast(tensor, "float16"), tensor.dtype
        return tensor, None

    def decompress(self, tensor: Any, ctx: Any) -> Any:
        """Returns the tensor in the type that it had before `compress`."""
        return tensor if ctx is None else _cast(tensor, ctx)


def _cast(tensor: Any, dtype: Any) -> Any:
    if hasattr(tensor, "half"):  # of PyTorch's
        return tensor.half() if dtype == "float16" else tensor.to(dtype)
    import keras

    return keras.ops.cast(tensor, dtype)


class Compression:
    """Horovod's two compressors, `Compression.none` and `Compression.fp16`. Wherever a call takes a compressor, it also
    takes any codec, such as "int8" (docs/codecs.md)."""

    none = _Compressor("")
    fp16 = _Compressor("fp16")


def codec_of(compression: Any) -> Optional[str]:
    if compression is not None and not isinstance(compression, str):
        refuse(f'compression is {compression!r}: pass hvd.Compression.none, hvd.Compression.fp16, or a codec: "int8"')
    return str(compression) if compression else None
