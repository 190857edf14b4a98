"""Takes gradients in the forms in which programs have them, and spreads them over ranks."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from .._core.errors import kind_of, refuse

Step = dict[str, Any]  # NumPy's arrays of float32, by their names


def _is_array(each: object) -> bool:
    return hasattr(each, "shape") and hasattr(each, "dtype")


def _named(step: Any) -> Iterator[tuple[str, Any]]:
    if hasattr(step, "named_parameters"):
        yield from ((name, each.grad) for name, each in step.named_parameters())
    elif isinstance(step, Mapping):
        for name, each in step.items():
            yield from ((f"{name}.{inner}".rstrip("."), array) for inner, array in _named(each))
    elif step is None or _is_array(step):
        yield "", step
    elif isinstance(step, (list, tuple)):
        yield from _named(dict(enumerate(step)))
    else:
        refuse(f"a gradient is {kind_of(step)}: pass a module after backward(), or a dict or a list of arrays")


def _floats(name: str, array: Any) -> Any:
    import numpy

    if getattr(array, "requires_grad", False) and getattr(array, "grad", None) is not None:
        refuse(f"'{name}' is a parameter, and not a gradient: pass the module, or the parameter's .grad")
    if "float" not in str(array.dtype):
        refuse(f"'{name}' has {array.dtype}: gradients are real floats")
    if hasattr(array, "detach"):
        array = array.detach().to_dense().float().cpu().numpy()
    values = numpy.array(array, numpy.float32, order="C", ndmin=1)
    if not numpy.isfinite(values).all():
        refuse(f"'{name}' has NaN or Inf, or a value beyond float32: take the gradients of another step")
    return values


def _step_of(given: Any) -> Step:
    present = [(name, each) for name, each in _named(given) if each is not None and 0 not in each.shape]
    return {name or "array": _floats(name, each) for name, each in present}


def steps_of(gradients: Any) -> list[Step]:
    """A list of dicts, lists or modules has several steps. Everything else is one step."""
    given = list(gradients) if isinstance(gradients, Iterator) else gradients
    is_one_step = not isinstance(given, (list, tuple)) or any(each is None or _is_array(each) for each in given)
    steps = [_step_of(each) for each in ([given] if is_one_step else given)]
    if not steps or not steps[0]:
        refuse("there are no gradients: call backward() first, and do not call zero_grad() before the comparison")
    shapes = [{name: each.shape for name, each in step.items()} for step in steps]
    for number, theirs in enumerate(shapes):
        if theirs != shapes[0]:
            name = min(theirs.items() ^ shapes[0].items())[0]
            refuse(f"step {number} differs from step 0 in '{name}': all steps need the same names and shapes")
    if not any(each.any() for step in steps for each in step.values()):
        refuse("all gradients are 0: take them after backward(), and before zero_grad()")
    return steps


def gradients_of(steps: list[Step], call: int, rank: int, ranks: int) -> Step:
    """Returns new arrays. The ranks take the steps in turn. Equal gradients on two ranks would flatter sparse codecs,
    so a rank that repeats the step of an earlier rank shifts its rows."""
    import numpy

    step, repeat, repeats = steps[(call + rank) % len(steps)], rank // len(steps), -(-ranks // len(steps))
    return {name: numpy.roll(each, repeat * len(each) // repeats, axis=0) for name, each in step.items()}
