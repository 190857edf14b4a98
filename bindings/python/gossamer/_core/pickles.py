"""A pickle names the module of each class, and programs put statistics, steps and errors into their checkpoints."""

import importlib
import sys
import types

from . import communicator, errors

_CLASSES: dict[str, list[type]] = {
    "gossamer._communicator": [communicator.Stats, communicator.Step],
    "gossamer._errors": [errors.Status, errors.Error, errors.ArgumentError, errors.PeerError, errors.TimeoutError],
}

# Objects of these classes cannot be pickled, but the classes can. The values are a class's name and present module.
_MOVED = {
    "gossamer._members": ("Group", "gossamer.torch"),
    "gossamer._outer": ("Outer", "gossamer.torch"),
    "gossamer._requests": ("Request", "gossamer"),
    "gossamer._sharded": ("ShardedState", "gossamer.torch"),
}

#: In a saved state, stands for a tensor that has no state. `torch.load` refuses the pickle of empty bytes.
NO_STATE = b"none"


def is_state(saved: bytes) -> bool:
    """Earlier versions have saved empty bytes in place of NO_STATE."""
    return saved not in (NO_STATE, b"")


class _FormerModule(types.ModuleType):
    """Imports PyTorch only when a pickle asks for the class."""

    def __getattr__(self, name: str) -> type:
        moved, module = _MOVED[self.__name__]
        if name != moved:
            raise AttributeError(name)
        return getattr(importlib.import_module(module), name)


def name_modules() -> None:
    """Gives these classes the names that they have in the pickles of all versions. A second name for each module would
    not be enough: `torch.load` compares a pickle's names with the `__module__` of the classes that it is to allow."""
    for name, classes in _CLASSES.items():
        sys.modules[name] = sys.modules[classes[0].__module__]
        for each in classes:
            each.__module__ = name
    sys.modules.update({name: _FormerModule(name) for name in _MOVED})
