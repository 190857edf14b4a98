"""Turns arrays of NumPy and PyTorch into rows of bytes, and back."""

from __future__ import annotations

import math
from typing import Any

from .arrays import _is_of_torch
from .errors import kind_of, refuse


def _as_array(values: Any) -> Any:
    import numpy

    if _is_of_torch(values):
        return values.detach().resolve_conj().resolve_neg()
    if hasattr(values, "mask") and hasattr(values, "filled"):
        refuse("a masked array has no bytes for its masked values: pass array.filled(0)")
    array = numpy.asarray(values)
    if array.dtype.hasobject:
        refuse(f"the rows are {kind_of(values)} and hold Python objects: pass arrays of numbers")
    return array


def _words(dtype: object, shape: tuple[int, ...]) -> str:
    return f"{str(dtype).removeprefix('torch.')} {list(shape)}"


class Field:
    """One array of a row. Drawn rows have the library, the type and the device of the example."""

    def __init__(self, example: Any) -> None:
        array = _as_array(example)
        self._device = array.device if _is_of_torch(array) else None
        self._dtype, self._shape = array.dtype, tuple(array.shape)
        self.words = _words(self._dtype, self._shape)
        self.bytes: int = math.prod(self._shape) * (array.element_size() if _is_of_torch(array) else array.itemsize)
        if self.bytes == 0:
            refuse(f"an array of the row is {self.words}, and has no values: pass one sample, such as inputs[0]")

    def bytes_of(self, rows: Any) -> Any:
        """Returns a NumPy matrix with the bytes of each row."""
        import numpy

        array = _as_array(rows)
        if array.ndim == 0 or _words(array.dtype, tuple(array.shape[1:])) != self.words:
            given = _words(array.dtype, tuple(array.shape))
            refuse(f"the array is {given}, but the pool has rows of {self.words}: the first dimension counts the rows")
        if len(array) == 0:
            return numpy.empty((0, self.bytes), numpy.uint8)
        if _is_of_torch(array):
            import torch

            plain = torch.empty(array.shape, dtype=array.dtype, device="cpu").copy_(array)
            return plain.view(len(array), -1).view(torch.uint8).numpy()
        return numpy.frombuffer(array.tobytes(), numpy.uint8).reshape(len(array), self.bytes)

    def bytes_of_one(self, values: Any) -> Any:
        """The same for one array like the example."""
        array = _as_array(values)
        if (given := _words(array.dtype, tuple(array.shape))) != self.words:
            refuse(f"the array is {given}, but the pool was made for {self.words}")
        return self.bytes_of(array[None])

    def array_of(self, rows: Any) -> Any:
        """The inverse of `bytes_of`."""
        import numpy

        flat, shape = rows.flatten(), (len(rows), *self._shape)
        if self._device is None:
            return numpy.ndarray(shape, self._dtype, flat)
        import torch

        if len(rows) == 0:
            return torch.empty(shape, dtype=self._dtype, device=self._device)
        return torch.from_numpy(flat).view(self._dtype).view(shape).to(self._device)
