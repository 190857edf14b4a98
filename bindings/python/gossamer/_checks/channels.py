"""What this process has called and waits for, on all communicators of the adapters. _deadlocks.py compares that."""

from __future__ import annotations

import array
import contextlib
import os
import secrets
import threading
import time
from collections.abc import Collection, Iterable, Iterator
from typing import Callable, NamedTuple, Optional

from .._core.communicator import Comm
from .._core.errors import Error
from .._core.requests import Request

#: Each function waits for the compiled steps that this thread has left running. Such steps make calls on other threads.
settlers: list[Callable[[], None]] = []


class Progress(NamedTuple):
    """How far a rank has come on a channel."""

    ranks: int  # that the channel has
    ended: int  # calls
    begun: list[str]  # titles of the calls that have not ended


class Wait(NamedTuple):
    channel: str
    title: str
    words: str  # name the call in the user's terms


class Snapshot(NamedTuple):
    progress: dict[str, Progress]  # by channel
    waits: list[Wait]  # empty unless the process can begin no call before one of these waits has ended


_lock = threading.RLock()  # guards the next three, and the channels' fields. A signal's handler may make calls.
_channels: set[Channel] = set()
_waits: dict[object, tuple[Wait, float]] = {}  # with the times at which they began
_callers: set[threading.Thread] = set()
os.register_at_fork(before=_lock.acquire, after_in_parent=_lock.release, after_in_child=_lock.release)


class Channel:
    """Calls that all ranks of a communicator make together. Calls with the same title belong together, and end in the
    same order on all ranks. Making a channel is collective."""

    def __init__(self, comm: Comm, name: str) -> None:
        self._comm = comm
        self.id = comm.allgather(secrets.token_hex(8).encode())[0].decode()
        self._breaker = comm.tensor(f"abort of {name}", shape=[1], dtype="float64", codec="identity")
        self._is_aborted = False
        self._ended = 0
        self._begun: set[str] = set()
        with _lock:
            _channels.add(self)
            _note_caller()
        comm._before_close.append(self.close)

    def close(self) -> None:
        with _lock:
            _channels.discard(self)
        self._breaker.close()

    def begin(self, title: str = "") -> None:
        with _lock:
            self._begun.add(title)
            _note_caller()

    def end(self, titles: Iterable[str] = ("",), on_all_ranks: bool = True) -> None:
        with _lock:
            self._begun.difference_update(titles)
            self._ended += on_all_ranks

    @contextlib.contextmanager
    def waiting(self, words: str, title: str = "") -> Iterator[None]:
        """While this thread blocks for a call that it has begun."""
        key = object()
        with _lock:
            _waits[key] = Wait(self.id, title, words), time.monotonic()
        try:
            yield
        finally:
            with _lock:
                del _waits[key]

    @contextlib.contextmanager
    def blocking_call(self, words: str) -> Iterator[None]:
        """Around a call of the program, which comes after the steps that the program has started before."""
        settle()
        self.begin()
        has_succeeded = False
        try:
            with self.waiting(words):
                yield
            has_succeeded = True
        finally:
            self.end(on_all_ranks=has_succeeded)

    def _abort(self, reason: str) -> Optional[Request]:
        """Nothing cancels a call that other ranks never join, but a mismatch of ops ends all calls."""
        if self._is_aborted:
            return None
        self._is_aborted = True
        self._comm._abort_reason = reason
        with contextlib.suppress(Error):
            return self._breaker.iallreduce(array.array("d", [0]), "mean" if self._comm.rank else "sum")
        return None


def settle() -> None:
    for each in settlers:
        each()


def _note_caller() -> None:
    """Threads that Python has not started, such as those of XLA and autograd, work for a thread that it has."""
    thread = threading.current_thread()
    if not isinstance(thread, threading._DummyThread):
        _callers.add(thread)


def snapshot(shortest_seconds: float) -> Snapshot:
    """shortest_seconds: for which all waits must have lasted."""
    with _lock:
        _callers.difference_update([each for each in _callers if not each.is_alive()])
        progress = {each.id: Progress(each._comm.size, each._ended, sorted(each._begun)) for each in _channels}
        are_stuck = len(_callers) <= 1 and all(
            time.monotonic() - since >= shortest_seconds
            and wait.channel in progress
            and wait.title in progress[wait.channel].begun
            for wait, since in _waits.values()
        )
        return Snapshot(progress, [wait for wait, _ in _waits.values()] if are_stuck else [])


def abort(channels: Collection[str], reason: str) -> None:
    """All calls on the communicators of these channels raise an error with the reason. All their ranks call this."""
    with _lock:
        requests = [each._abort(reason) for each in sorted(_channels, key=lambda x: x.id) if each.id in channels]
    for request in filter(None, requests):
        with contextlib.suppress(Error):
            request.wait()
