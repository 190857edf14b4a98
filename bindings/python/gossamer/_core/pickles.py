"""A pickle names the module of each class, and programs put statistics, steps and errors into their checkpoints."""

import sys

from . import communicator, errors

_CLASSES: dict[str, list[type]] = {
    "gossamer._communicator": [communicator.Stats, communicator.Step],
    "gossamer._errors": [errors.Status, errors.Error, errors.ArgumentError, errors.PeerError, errors.TimeoutError],
}


def name_modules() -> None:
    """Gives these classes the names that they have in the pickles of all versions. A second name for each module would
    not be enough: `torch.load` compares a pickle's names with the `__module__` of the classes that it is to allow."""
    for name, classes in _CLASSES.items():
        sys.modules[name] = sys.modules[classes[0].__module__]
        for each in classes:
            each.__module__ = name
