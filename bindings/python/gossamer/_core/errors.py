"""Statuses of the C library as exceptions."""

from __future__ import annotations

import builtins
import collections
import enum
from collections.abc import Sequence
from typing import Any, Callable, NoReturn, Optional

from .library import library
from .signals import interruptions, raise_interruption

_causes: collections.deque[tuple[str, BaseException]] = collections.deque(maxlen=8)  # Ranks may be threads.


class Status(enum.IntEnum):
    """How a call has ended. The values are those of `goss_status` in C."""

    OK = 0
    ARGUMENT = 1
    MISMATCH = 2
    MEMORY = 3
    TIMEOUT = 4
    PEER = 5
    CORRUPT = 6
    NUMERIC = 7
    UNSUPPORTED = 8
    SYSTEM = 9
    INTERNAL = 10


class Error(RuntimeError):
    """A call has failed. `status` says how, and the text says what to do."""

    def __init__(self, status: Status, text: str) -> None:
        super().__init__(text)
        self.status = status

    def __reduce__(self) -> tuple[Any, ...]:  # exceptions travel between processes
        return type(self), (self.status, str(self))


class ArgumentError(Error, ValueError):
    """The caller has made a mistake. The call has changed nothing."""


class PeerError(Error):
    """Another rank has failed. `ranks` lists the ranks that are known to have failed."""

    def __init__(self, status: Status, text: str, ranks: Sequence[int] = ()) -> None:
        super().__init__(status, text)
        self.ranks = tuple(ranks)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.status, str(self), self.ranks)


class TimeoutError(Error, builtins.TimeoutError):  # noqa: A001
    """A rank has not answered within the communicator's timeout."""


def refuse(text: str) -> NoReturn:
    raise ArgumentError(Status.ARGUMENT, text)


def c_text(argument: str, value: object, example: str) -> bytes:
    """An argument as a string of C. A name from the file system or the environment need not be UTF-8."""
    if not isinstance(value, str):
        refuse(f"{argument} is {kind_of(value)}: pass a text, such as {example!r}")
    if "\0" in value:
        refuse(f"{argument} is {value!r}: leave out the NUL character, at which the library would cut the text")
    return value.encode(errors="surrogateescape")


def kind_of(value: object) -> str:
    return "None" if value is None else f"of type {type(value).__name__}"


def keep_cause(words: str, error: BaseException) -> None:
    """For a callback, which can give the library only the words of its exception."""
    _causes.append((words, error))


def cause_of(text: str) -> Optional[BaseException]:
    """The exception of the callback whose words are in the library's text."""
    return next((error for words, error in reversed(_causes.copy()) if words in text), None)


def check(status: int, failed_ranks: Callable[[], Sequence[int]] = tuple) -> None:
    """Raises the exception for a status other than OK."""
    if interruptions:  # Within a step an interrupted call returns OK.
        raise_interruption()
    if status == 0:
        return
    kind = Status(status)
    words = library.goss_status_string(status).decode()
    sentence = library.goss_last_error().decode(errors="replace")
    text = f"{words}: {sentence}" if sentence not in ("", words) else words
    if kind is Status.PEER:
        raise PeerError(kind, text, failed_ranks())
    if kind is Status.TIMEOUT:
        raise TimeoutError(kind, text)
    if kind is Status.ARGUMENT:
        if (cause := cause_of(text)) is not None:
            raise ArgumentError(kind, text) from cause
        raise ArgumentError(kind, text)
    raise Error(kind, text)
