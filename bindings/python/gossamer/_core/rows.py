"""Turns arrays of NumPy and PyTorch into rows of bytes, and back."""

from __future__ import annotations

import ctypes
import math
import sys
from typing import Any, Optional

from .arrays import _is_of_torch, address_in_numpy, type_name
from .errors import kind_of, refuse

#: The library knows these types, and so can find their arrays in a row.
_KNOWN_TYPES = {
    *(f"{kind}{bits}" for kind in ("int", "uint") for bits in (8, 16, 32, 64)),
    *("float16", "bfloat16", "float32", "float64", "complex64", "complex128", "bool"),
}
_Memory = ctypes.c_char * sys.maxsize  # One type serves all sizes, since ctypes takes long to make a type.


class Varying:
    """Marks an array of a stream's rows whose first dimension differs from row to row: `Varying(positions)`. Only the
    example's type and its other dimensions count."""

    def __init__(self, example: Any) -> None:
        self.example = example


def _as_array(values: Any) -> Any:
    import numpy

    if type(values) is numpy.ndarray and not values.dtype.hasobject:
        return values
    if _is_of_torch(values):
        is_plain = not (values.requires_grad or values.is_conj() or values.is_neg())
        return values if is_plain else values.detach().resolve_conj().resolve_neg()
    if hasattr(values, "mask") and hasattr(values, "filled"):
        refuse("a masked array has no bytes for its masked values: pass array.filled(0)")
    array = numpy.asarray(values)
    if array.dtype.hasobject:
        refuse(f"the rows are {kind_of(values)} and hold Python objects: pass arrays of numbers")
    return array


def _words(dtype: object, shape: tuple[object, ...]) -> str:
    return f"{type_name(dtype)} [{', '.join(map(str, shape))}]"


class HostArray:
    """An array's values, one after the other in host memory. They are copied only if they lie otherwise."""

    __slots__ = ("_owner", "address", "length")

    def __init__(self, array: Any) -> None:
        if _is_of_torch(array):
            self._owner = array.cpu().contiguous()
            self.address: int = self._owner.data_ptr()
        else:
            self._owner = array if array.flags.c_contiguous else array.copy()
            self.address = address_of_array(self._owner)
        self.length: int = array.shape[0] if array.ndim > 0 else 1


def address_of_array(array: Any) -> int:
    """Of a contiguous array of NumPy's."""
    return address_in_numpy(array) or array.ctypes.data


def bytes_at(address: Optional[int], size: int) -> Any:
    """Returns a NumPy array that refers to the memory."""
    import numpy

    return numpy.ndarray(size, numpy.uint8, _Memory.from_address(address or 0))


class Field:
    """One array of a row. Drawn rows have the library, the type and the device of the example."""

    def __init__(self, example: Any) -> None:
        self.varies = isinstance(example, Varying)
        array = _as_array(example.example if self.varies else example)
        if self.varies and array.ndim == 0:
            refuse("Varying has got a single value: pass an array, whose first dimension varies")
        self._device = array.device if _is_of_torch(array) else None
        self._dtype, self._shape = array.dtype, tuple(array.shape[self.varies :])
        self.words = _words(self._dtype, ("*", *self._shape) if self.varies else self._shape)
        self.is_known = type_name(self._dtype) in _KNOWN_TYPES
        #: Of the array or, if that varies, of each index of its first dimension.
        self.bytes: int = math.prod(self._shape) * (array.element_size() if _is_of_torch(array) else array.itemsize)

    def _fits(self, array: Any, first: int) -> bool:
        has_type = array.dtype is self._dtype or type_name(array.dtype) == type_name(self._dtype)
        return has_type and array.ndim >= first and tuple(array.shape[first:]) == self._shape

    def address_of_rows(self, rows: Any) -> Optional[int]:
        """The short way of `of_rows`. Returns None unless the rows fit, and lie one after the other in NumPy."""
        address = address_in_numpy(rows)
        fits = address is not None and rows.dtype is self._dtype and rows.ndim > 0 and rows.shape[1:] == self._shape
        return address if fits else None

    def of_rows(self, rows: Any) -> HostArray:
        array = _as_array(rows)
        if not self._fits(array, 1):
            given = _words(array.dtype, tuple(array.shape))
            refuse(f"the array is {given}, but the pool has rows of {self.words}: the first dimension counts the rows")
        return HostArray(array)

    def of_one(self, values: Any) -> HostArray:
        """For one array like the example."""
        array = _as_array(values)
        if not self._fits(array, int(self.varies)):
            refuse(f"the array is {_words(array.dtype, tuple(array.shape))}, but the pool was made for {self.words}")
        return HostArray(array)

    def array_of(self, rows: Any) -> Any:
        """Makes an array of a NumPy matrix with the bytes of each row, which it may take over."""
        import numpy

        values, shape = numpy.ascontiguousarray(rows), (len(rows), *self._shape)
        if self._device is None:
            return numpy.ndarray(shape, self._dtype, values)
        import torch

        if values.size == 0:
            return torch.empty(shape, dtype=self._dtype, device=self._device)
        return torch.from_numpy(values.reshape(-1)).view(self._dtype).view(shape).to(self._device)

    def copy_of_one(self, address: Optional[int], extent: int = 1) -> Any:
        """Copies one array out of the library's memory. `extent` counts only if the array varies."""
        import numpy

        if self._device is None and self._dtype.names is None:  # NumPy does not copy the padding of a record.
            shape = (extent, *self._shape) if self.varies else self._shape
            return numpy.ndarray(shape, self._dtype, _Memory.from_address(address or 0)).copy()
        count = extent if self.varies else 1
        array = self.array_of(bytes_at(address, count * self.bytes).reshape(count, self.bytes).copy())
        return array if self.varies else array[0, ...]
