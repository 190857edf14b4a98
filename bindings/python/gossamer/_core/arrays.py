"""Where the elements of an array are: NumPy, PyTorch, CuPy, DLPack and the buffer protocol."""

from __future__ import annotations

import ctypes
import functools
import math
import sys
from typing import Any, NamedTuple, Optional

from .devices import Staged, await_cuda_stream, await_device, is_staged
from .errors import refuse

FLOATS = {"float32": 0, "float64": 1, "float16": 2, "bfloat16": 3}  # goss_dtype
DTYPES = {**FLOATS, "int32": 4, "int64": 5}  # The integers are only for all-reduces without a tensor.
# Modules whose arrays never change, though DLPack shows their memory without saying so.
_CONSTANT = {"jax": "JAX", "jaxlib": "JAX", "tensorflow": "TensorFlow"}
_DEFAULT_STREAM = 1  # in __cuda_array_interface__ and in DLPack
_start_of = (ctypes.c_char * 0).from_buffer  # It refuses a buffer that has gaps or is read-only.


class View(NamedTuple):
    """An array as the C library sees it."""

    address: int
    dtype: str
    shape: tuple[int, ...]
    export: Any = None  # keeps the memory where it is, as long as this object lives

    @property
    def elements(self) -> int:
        return math.prod(self.shape)

    def write_back(self) -> None:
        """After a call: a staged tensor gets the result."""
        if isinstance(self.export, Staged):
            self.export.write_back()


def _is_of_torch(array: Any) -> bool:
    torch = sys.modules.get("torch")
    return torch is not None and isinstance(array, torch.Tensor)


@functools.lru_cache
def type_name(dtype: object) -> str:
    """Of a type of NumPy or PyTorch. It names the byte order unless that is the machine's."""
    return str(dtype).removeprefix("torch.")


def address_in_numpy(array: Any) -> Optional[int]:
    """A short way for NumPy's own arrays, since a call takes microseconds. Returns None for all other objects, and for
    arrays that are not contiguous or not writable."""
    if type(array) is not getattr(sys.modules.get("numpy"), "ndarray", None):
        return None
    try:
        return ctypes.addressof(_start_of(array))
    except (TypeError, ValueError):
        return None


def form_like(array: Any) -> View:
    """The type and shape of an array."""
    form = _form_of_torch(array) if _is_of_torch(array) else view(array, written=False)
    return View(0, form.dtype, form.shape)


def view(array: Any, *, written: bool = True) -> View:
    """The place, type and shape of an array. `written`: the call writes to the array.

    Waits for the CUDA stream that fills the array, if the array names one. Raises ArgumentError for arrays that the
    library cannot use where they are.
    """
    address = address_in_numpy(array)
    if address is not None and (dtype := type_name(array.dtype)) in DTYPES:
        return View(address, dtype, array.shape)
    if _is_of_torch(array):
        return _reached(array, _form_of_torch(array), written)
    if isinstance(array, View):
        return array
    constant = _CONSTANT.get(type(array).__module__.partition(".")[0])
    if constant and not written:
        readable = sys.modules["numpy"].asarray(array)
        return view(readable, written=False)._replace(export=readable)
    if constant:
        refuse(f"arrays of {constant} cannot be changed, and the result goes into the array: pass numpy.array(…)")
    if not hasattr(array, "__setitem__") and not hasattr(array, "__dlpack__"):
        refuse(f"{type(array).__name__} is no array whose values can be changed: pass numpy.array([…])")
    if hasattr(array, "mask") and hasattr(array, "filled"):
        refuse("a masked array has no memory without its masked values: pass array.filled(0), or array.data with them")
    for interface in ("__array_interface__", "__cuda_array_interface__"):
        description = getattr(array, interface, None)
        if description is not None:
            return _of_interface(array, description, written)
    if hasattr(array, "__dlpack__"):
        return _of_dlpack(array)
    try:
        buffer = memoryview(array)
    except TypeError:
        refuse(f"{type(array).__name__} is no array: pass one of NumPy, PyTorch, CuPy, DLPack or the buffer protocol")
    return _of_buffer(buffer if written or not buffer.readonly else _writable(buffer))


def _writable(buffer: memoryview) -> memoryview:
    """A copy, since ctypes does not tell the address of a read-only buffer."""
    copy: Any = memoryview(bytearray(buffer))
    return copy.cast(buffer.format.lstrip("@=<"), buffer.shape) if buffer.nbytes else copy.cast(buffer.format[-1])


def flat_memory(tensor: Any) -> Any:
    """The memory of a tensor of PyTorch's, whose elements lie together in any order."""
    is_plain = not hasattr(tensor, "to_local") and str(tensor.layout) == "torch.strided"
    if not is_plain or not tensor.permute(sorted(range(tensor.dim()), key=tensor.stride)[::-1]).is_contiguous():
        refuse("the tensor is spread over ranks, or has gaps between its elements: pass a contiguous one")
    return tensor.data.as_strided((tensor.numel(),), (1,))


def memory_of(array: Any) -> View:
    """The bytes of an array of any type, whose elements lie together in any order. Waits like `view`."""
    if _is_of_torch(array):
        flat = flat_memory(array)
        return _reached(flat, View(flat.data_ptr(), "uint8", (flat.numel() * flat.element_size(),)), written=True)
    try:
        buffer = memoryview(array)
    except (TypeError, ValueError):
        place = view(array)
        return View(place.address, "uint8", (place.elements * int(place.dtype[-2:]) // 8,))
    if buffer.format == "O":
        refuse("the array holds Python objects, whose addresses mean nothing to another process")
    _expect("float32", contiguous=buffer.c_contiguous, writable=not buffer.readonly)
    return View(ctypes.addressof(ctypes.c_char.from_buffer(buffer)) if buffer.nbytes else 0, "uint8", (buffer.nbytes,))


def is_staged_tensor(array: Any) -> bool:
    return _is_of_torch(array) and is_staged(array)


def _expect(dtype: str, *, contiguous: bool, writable: bool = True) -> None:
    if dtype not in DTYPES:
        refuse(f"an array of {dtype} cannot be reduced; one of {', '.join(DTYPES)} can")
    if not contiguous:
        refuse("the array is not contiguous (row-major): make a contiguous copy, and copy the result back")
    if not writable:
        refuse("the array is read-only, and the result goes into it")


def _form_of_torch(tensor: Any) -> View:
    if hasattr(tensor, "to_local"):
        refuse("a DTensor is spread over ranks: pass this rank's part, tensor.to_local()")
    if tensor.layout is not sys.modules["torch"].strided or tensor.is_meta:
        refuse(f"a {tensor.layout} tensor on {tensor.device} has no memory that the library can use")
    dtype = type_name(tensor.dtype)
    _expect(dtype, contiguous=tensor.is_contiguous())
    if tensor.is_neg():
        refuse("the tensor is a negated view, whose memory has the opposite signs: pass tensor.resolve_neg()")
    try:
        address = tensor.data_ptr()
    except RuntimeError:  # in newer versions; in older ones the address is 0
        address = 0
    if address == 0 and tensor.numel() > 0:
        refuse(f"a {type(tensor).__name__} has no memory of its own: pass a plain tensor")
    return View(address, dtype, tuple(tensor.shape))


def _reached(tensor: Any, form: View, written: bool) -> View:
    """Where the library finds the values of a contiguous tensor of PyTorch's."""
    if tensor.is_cpu:
        return form
    if not is_staged(tensor):
        await_device(tensor.device)
        return form
    staged = Staged(tensor, written)
    return form._replace(address=staged.copy.data_ptr(), export=staged)


def _of_interface(array: Any, description: dict[str, Any], written: bool) -> View:
    kind = description["typestr"]
    dtype = {"<f4": "float32", "<f8": "float64", "<f2": "float16", "<i4": "int32", "<i8": "int64"}.get(kind)
    if dtype is None:
        dtype = str(getattr(array, "dtype", kind))  # bfloat16, which the interface has no letters for
    if not isinstance(description.get("data"), tuple):
        refuse(f"{type(array).__name__} does not say at which address its data are: pass numpy.asarray(array)")
    address, read_only = description["data"]
    strides = description.get("strides")
    shape = tuple(description["shape"])
    contiguous = strides is None or _is_contiguous(shape, strides, int(kind[2:]))
    _expect(dtype, contiguous=contiguous, writable=not (written and read_only))
    if description.get("stream") is not None:
        await_cuda_stream(description["stream"], address)
    return View(address, dtype, shape)


def _is_contiguous(shape: tuple[int, ...], strides: tuple[int, ...], step: int) -> bool:
    for length, stride in zip(reversed(shape), reversed(strides)):
        if length > 1 and stride != step:
            return False
        step *= length
    return True


def _of_buffer(buffer: memoryview) -> View:
    letter = buffer.format.lstrip("@=<")  # little-endian, as the machine
    names = {"f": "float32", "d": "float64", "e": "float16", **dict.fromkeys("ilq", f"int{8 * buffer.itemsize}")}
    dtype = names.get(letter, f"format {buffer.format}")
    _expect(dtype, contiguous=buffer.c_contiguous, writable=not buffer.readonly)
    if buffer.nbytes == 0:
        return View(0, dtype, tuple(buffer.shape or ()))
    first = ctypes.c_char.from_buffer(buffer.cast("B"))
    return View(ctypes.addressof(first), dtype, tuple(buffer.shape or ()), first)


class _DLTensor(ctypes.Structure):
    _fields_ = [
        ("data", ctypes.c_void_p),
        ("device_type", ctypes.c_int),
        ("device_id", ctypes.c_int),
        ("ndim", ctypes.c_int),
        ("code", ctypes.c_uint8),
        ("bits", ctypes.c_uint8),
        ("lanes", ctypes.c_uint16),
        ("shape", ctypes.POINTER(ctypes.c_int64)),
        ("strides", ctypes.POINTER(ctypes.c_int64)),
        ("byte_offset", ctypes.c_uint64),
    ]


_pointer_in = ctypes.pythonapi.PyCapsule_GetPointer
_pointer_in.restype = ctypes.c_void_p
_pointer_in.argtypes = [ctypes.py_object, ctypes.c_char_p]


def _of_dlpack(array: Any) -> View:
    capsule = array.__dlpack__()  # gives the memory back when it is dropped; the array itself stays
    tensor = _DLTensor.from_address(_pointer_in(capsule, b"dltensor"))
    if tensor.device_type not in (1, 2, 3, 13):  # CPU, CUDA, pinned and managed memory
        refuse(f"DLPack device {tensor.device_type} has no memory that the library can use")
    names = {(2, 32): "float32", (2, 64): "float64", (2, 16): "float16", (4, 16): "bfloat16"}
    names.update({(0, 32): "int32", (0, 64): "int64"})
    dtype = names.get((tensor.code, tensor.bits), f"DLPack type {tensor.code} of {tensor.bits} bits")
    shape = tuple(tensor.shape[: tensor.ndim])
    contiguous = not tensor.strides or _is_contiguous(shape, tuple(tensor.strides[: tensor.ndim]), 1)
    _expect(dtype, contiguous=contiguous)
    if tensor.device_type in (3, 13):  # The library takes such memory for the host's, and waits for no stream.
        await_cuda_stream(_DEFAULT_STREAM, tensor.data or 0)
    return View((tensor.data or 0) + tensor.byte_offset, dtype, shape)


def expect_like(name: str, expected: View, got: View) -> None:
    """Raises ArgumentError unless an array has the type and size of a tensor, and rows of the same length. A flat
    array or tensor has no rows to compare. Dimensions of length 1 do not count."""
    if got.dtype == expected.dtype and got.shape == expected.shape:
        return
    if got.dtype != expected.dtype or got.elements != expected.elements:
        refuse(_difference(name, expected, got))
    ours, theirs = ([length for length in each.shape if length != 1] for each in (expected, got))
    if len(ours) > 1 and len(theirs) > 1 and ours[0] != theirs[0] and got.elements > 0:
        refuse(f"{_difference(name, expected, got)}: pass an array of the tensor's shape, or a flat array")


def _difference(name: str, expected: View, got: View) -> str:
    def words(each: View) -> str:
        return f"{' x '.join(map(str, each.shape)) or 'one'} {each.dtype}"

    return f"tensor '{name}' has {words(expected)}, the array {words(got)}"
