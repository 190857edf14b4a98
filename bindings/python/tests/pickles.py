"""A pickle can run any code, so no rank may unpickle what another rank has sent."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator
from unittest import mock

_READERS = (
    "pickle.load",
    "pickle.loads",
    "pickle.Unpickler",
    "torch.load",
    "torch.distributed.distributed_c10d._tensor_to_object",
)


@contextlib.contextmanager
def no_unpickling() -> Iterator[None]:
    with contextlib.ExitStack() as patches:
        for name in _READERS:
            if name.partition(".")[0] in sys.modules:
                patches.enter_context(mock.patch(name, side_effect=AssertionError(f"{name} has been called")))
        yield
