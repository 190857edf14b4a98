"""The tensors of a model's parameters, under any framework."""

from __future__ import annotations

import ctypes
import fnmatch
from collections.abc import Mapping, Sequence
from typing import Any, Optional

from .._core.arrays import View
from .._core.closing import Stateful
from .._core.communicator import Comm, Stats, Tensor
from .._core.errors import ArgumentError, check, refuse
from .._core.library import library
from .._core.states import StateDict, copy_of, memory, numpy_room

#: Parameters with fewer elements travel uncompressed: biases and norms are many, and have few bytes.
SMALL = 4096

#: Type and shape of tensors by name, each with its codec; None: the communicator's.
Forms = Mapping[str, tuple[View, Optional[str]]]


class Tensors(Stateful):
    """A communicator whose tensors are registered when they are first needed, and may get their states before."""

    def __init__(self, comm: Comm) -> None:
        self.comm = comm
        self._tensors: dict[str, Tensor] = {}
        self._loaded: dict[str, list[memoryview]] = {}  # for tensors that are not registered

    def state_dict(self) -> dict[str, Any]:
        """Returns this rank's codec state, for a checkpoint. Each rank saves its own state."""
        waiting = {name: copy_of(states[0], self._room) for name, states in self._loaded.items()}
        return {**waiting, **{name: tensor._save(self._room) for name, tensor in self._tensors.items()}}

    def load_state_dict(self, state: StateDict) -> None:
        """Restores what `state_dict` has returned, for the same model."""
        for name, saved in state.items():
            if name in self._tensors:
                self._tensors[name].load(saved)
            else:
                self._loaded.setdefault(name, []).append(memory(saved))

    def stats(self) -> Stats:
        """Returns this rank's `Stats` so far."""
        return self.comm.stats()

    def close(self) -> None:
        """Closes the communicator, after the last step."""
        self.comm.close()

    def _room(self, size: int) -> Any:
        return numpy_room(size)

    def _expect_all_loaded(self) -> None:
        """Refuses loaded states that no tensor has taken. To be called when all tensors are registered."""
        unknown, self._loaded = self._loaded, {}
        if unknown:
            refuse(f"the checkpoint has '{next(iter(unknown))}', and the model {', '.join(self._tensors) or 'nothing'}")

    def _tensors_for(self, forms: Forms) -> list[Tensor]:
        """The tensors of these names. Registers the new ones, which is collective, and again those whose
        parameters the program has cast."""
        stale = [name for name, (form, _) in forms.items() if name in self._tensors and not self._fits(name, form)]
        residuals = {name: self._retire(name, forms[name][0]) for name in stale}
        new = {name: form for name, form in forms.items() if name not in self._tensors}
        if new:
            self._tensors.update(register(self.comm, new))
        for name in new:
            for saved in self._loaded.pop(name, []):
                self._tensors[name].load(saved)
        for name, residual in residuals.items():
            if residual is not None:
                self._tensors[name].set_residual(residual)
        return [self._tensors[name] for name in forms]

    def _fits(self, name: str, form: View) -> bool:
        """Whether a tensor of this name is registered, with this type and shape."""
        tensor = self._tensors.get(name)
        return tensor is not None and (tensor.dtype, tensor.shape) == (form.dtype, form.shape)

    def _retire(self, name: str, successor: View) -> Optional[memoryview]:
        """Closes a tensor. Returns its residual, unless that is zero or the successor has another shape."""
        with self._tensors.pop(name) as tensor:
            if tensor.shape != successor.shape or successor.elements < SMALL:
                return None
            zeros = bytes(4 * successor.elements)
            residual = bytearray(zeros)
            shaped = tensor.residual(memoryview(residual).cast("f", tensor.shape))
            return None if residual == zeros else shaped


def register(comm: Comm, forms: Forms) -> dict[str, Tensor]:
    """Uncompressed if the codec does not take the parameter. Halves find out which ones, and all ranks the same."""
    try:
        return comm._register(forms)
    except ArgumentError:
        if all(codec is None for _, codec in forms.values()):
            raise
    if len(forms) == 1:
        return comm._register({name: (form, "identity") for name, (form, _) in forms.items()})
    items = list(forms.items())
    middle = len(items) // 2
    return {**register(comm, dict(items[:middle])), **register(comm, dict(items[middle:]))}


def _check_codec(spec: str) -> None:
    """Raises what is wrong with a codec whatever the parameter."""
    one = ctypes.c_float()
    dims = (ctypes.c_size_t * 1)(1)
    size = ctypes.c_size_t()
    place = ctypes.byref(one)
    check(library.goss_codec_apply(spec.encode(), place, place, 1, dims, 0, ctypes.byref(size)))


def codecs_by_name(names: Sequence[str], codecs: Mapping[str, str]) -> dict[str, str]:
    """For each name the codec of the first pattern that fits it."""
    found: dict[str, str] = {}
    for pattern, codec in codecs.items():
        _check_codec(codec)
        fitting = fnmatch.filter(names, pattern)
        if not fitting:
            some = ", ".join(names[:20]) + (", …" if len(names) > 20 else "")
            refuse(f"codecs has '{pattern}', which fits no parameter of the module: it has {some or 'none'}")
        for name in fitting:
            found.setdefault(name, codec)
    return found
