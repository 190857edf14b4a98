"""Takes gradients in the forms in which programs have them."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple, Optional

from .._core.errors import kind_of, refuse
from .._training.tensors import SMALL

_TYPES = "float32", "float64", "float16", "bfloat16"  # in the order of goss_dtype


class Array(NamedTuple):
    """One array of a gradient, in real numbers and in row-major order. Complex numbers are pairs in a last dim."""

    name: str
    dtype: int
    shape: tuple[int, ...]
    address: Optional[int]  # None stands for zeros.
    owner: object  # It keeps the memory alive.
    is_exact: bool = False


class Steps(NamedTuple):
    """The gradients that a program has given."""

    each: Iterable[Any]  # A step is valid only until the next step is taken.
    most: int
    note: str = ""


def _is_array(each: object) -> bool:
    return hasattr(each, "shape") and hasattr(each, "dtype")


def _is_module(each: object) -> bool:
    return hasattr(each, "named_parameters")


def _of_torch(name: str, tensor: Any) -> Array:
    import torch

    values = tensor.detach().to_dense().cpu().resolve_conj().resolve_neg()
    values = torch.view_as_real(values) if values.is_complex() else values
    kind = str(values.dtype).removeprefix("torch.")
    values = (values if kind in _TYPES else values.float()).contiguous()
    return Array(name, _TYPES.index(kind) if kind in _TYPES else 0, tuple(values.shape), values.data_ptr(), values)


def _of_numpy(name: str, array: Any) -> Array:
    import numpy

    values = numpy.asarray(array)
    if values.dtype.kind == "c":
        values = numpy.stack([values.real, values.imag], axis=-1)
    kind = values.dtype.name if values.dtype.name in _TYPES else "float64" if values.itemsize > 8 else "float32"
    values = numpy.require(values, values.dtype if kind == "bfloat16" else kind, "CA")
    return Array(name, _TYPES.index(kind), values.shape, values.ctypes.data, values)


def _array_of(name: str, array: Any) -> Array:
    if getattr(array, "requires_grad", False) and getattr(array, "grad", None) is not None:
        refuse(f"'{name}' is a parameter, and not a gradient: pass the module, or the parameter's .grad")
    kind = str(getattr(array.dtype, "name", array.dtype))
    if "float" not in kind and "complex" not in kind:
        refuse(f"'{name}' has {array.dtype}: gradients are floats")
    return _of_torch(name, array) if hasattr(array, "detach") else _of_numpy(name, array)


def _of_parameter(name: str, parameter: Any) -> Array:
    """As under the hook, a small parameter travels uncompressed, and an unused parameter as zeros."""
    if parameter.grad is None:
        array = _of_torch(name, parameter)._replace(address=None, owner=None)
    else:
        array = _of_torch(name, parameter.grad)
    return array._replace(is_exact=parameter.numel() < SMALL)


def arrays_of(step: Any, path: str = "") -> Iterator[Array]:
    """The arrays of one step. None stands for an array without a gradient."""
    if _is_module(step):
        trained = (each for each in step.named_parameters(path) if each[1].requires_grad or each[1].grad is not None)
        yield from itertools.starmap(_of_parameter, trained)
    elif _is_array(step):
        yield _array_of(path or "array", step)
    elif isinstance(step, (Mapping, list, tuple)):
        for name, each in step.items() if isinstance(step, Mapping) else enumerate(step):
            yield from arrays_of(each, f"{path}.{name}" if path else str(name))
    elif step is not None:
        refuse(f"a gradient is {kind_of(step)}: pass a module after backward(), or a dict or a list of arrays")


def _are_layers(items: list[Any]) -> bool:
    """Whether these lists cannot be steps of one model, since they have other shapes in the same place."""
    if not all(isinstance(item, (list, tuple)) for item in items):
        return False
    places = itertools.zip_longest(*items)
    return any(len({tuple(each.shape) for each in place if _is_array(each)}) > 1 for place in places)


def steps_of(gradients: Any, wanted: int) -> Steps:
    """A function is called `wanted` times. A list or an iterator of dicts, lists or modules has several steps.
    Everything else is one step."""
    if callable(gradients) and not _is_module(gradients):
        return Steps((_made_by(gradients) for _ in range(wanted)), wanted)
    if isinstance(gradients, Iterator):
        first = list(itertools.islice(gradients, 1))
        if first and first[0] is not None and not _is_array(first[0]):
            return Steps(itertools.islice(itertools.chain(first, gradients), wanted), wanted)
        gradients = [*first, *gradients]
    if not isinstance(gradients, (list, tuple)):
        return Steps([gradients], 1)
    if any(each is None or _is_array(each) for each in gradients) or _are_layers(list(gradients)):
        return Steps([gradients], 1)
    may_be_layers = len(gradients) > 1 and all(isinstance(each, tuple) for each in gradients)
    note = f"The {len(gradients)} tuples count as steps. If they are the layers of one step, pass [layers] instead."
    return Steps(gradients[:wanted], len(gradients), note if may_be_layers else "")


def _made_by(function: Any) -> Any:
    step = function()
    if step is None:
        refuse("the function has returned None: return the module after backward(), or a dict or a list of arrays")
    return list(step) if isinstance(step, Iterator) else step
