"""What a `with` statement does for all objects that have connections."""

from __future__ import annotations

import abc
from types import TracebackType
from typing import NoReturn, Optional, TypeVar

from .errors import refuse

_Self = TypeVar("_Self")


class Closing(abc.ABC):
    """Is closed at the end of a `with` statement, unless an exception ends that: then this rank ends, and the others
    are to hear of it at once, without a farewell."""

    @abc.abstractmethod
    def close(self) -> None: ...

    def __enter__(self: _Self) -> _Self:
        return self

    def __exit__(
        self, kind: Optional[type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]
    ) -> None:
        if error is None:
            self.close()


class Stateful(Closing):
    """Has a `state_dict`, which a program saves in place of the object."""

    def __getstate__(self) -> NoReturn:
        refuse(f"this {type(self).__name__} has connections, which cannot be pickled: save its state_dict()")
