"""Calls that go on while the program does something else."""

from __future__ import annotations

import asyncio
import ctypes
import threading
from collections.abc import Generator, Sequence
from typing import TYPE_CHECKING, Any, Callable, Optional

from .arrays import View
from .errors import Error, PeerError, Status
from .library import Notify, library

if TYPE_CHECKING:
    from .communicator import Comm


class Request:
    """A call in flight. Until `wait` has returned, the array belongs to the call.

    A request ends by `wait()`, by `await request`, or with its communicator. The array stays alive until then.
    """

    def __init__(self, comm: Comm, array: Any, *tensors: Any) -> None:
        self._comm = comm
        self._array = array
        self._tensors = tensors
        self._export: Any = None  # further arrays of the call
        self._places: Sequence[View] = ()
        self._handle = ctypes.c_void_p()
        self._ended = False
        self._error: Optional[Error] = None
        self._lock = threading.Lock()  # held by the thread that waits
        self._listeners: list[Callable[[], object]] = []
        self._called = False  # the listeners
        self._told: Any = None  # the C function that calls the listeners; it must outlive the call

    def wait(self) -> Any:
        """Blocks until the call has ended, and returns what the blocking call returns. Raises the call's error."""
        with self._lock:
            if not self._ended:
                self._end(library.goss_wait(ctypes.byref(self._handle)))
        if self._error is not None:
            raise self._error
        return self._array

    def done(self) -> bool:
        """Whether `wait` would return at once. Never blocks."""
        if not self._ended and self._lock.acquire(blocking=False):
            try:
                done = ctypes.c_int()
                status = 0 if self._ended else library.goss_test(ctypes.byref(self._handle), ctypes.byref(done))
                if done.value or status != 0:
                    self._end(status)
            finally:
                self._lock.release()
        return self._ended

    def tell(self, function: Callable[[], object]) -> None:
        """Calls `function()` on a thread of the library when the call ends, or at once if the call has ended.

        The function must return soon, and must use no communicator. Let it wake a thread that calls `wait`.
        """
        with self._lock:
            if not self._ended:
                self._listeners.append(function)
                if self._told is None:
                    self._told = Notify(lambda _context, _status: self._call_listeners())
                    told = ctypes.cast(self._told, ctypes.c_void_p)
                    self._comm._check(library.goss_request_notify(self._handle, told, None))
                    return
                if not self._called:
                    return
                try:
                    self._listeners.remove(function)
                except ValueError:
                    return  # _call_listeners has found it
        function()

    def __await__(self) -> Generator[Any, None, Any]:
        if not self._ended:
            loop = asyncio.get_running_loop()
            ended = loop.create_future()

            def end() -> None:
                if not ended.done():
                    ended.set_result(None)

            def wake() -> None:
                if not loop.is_closed():
                    loop.call_soon_threadsafe(end)

            self.tell(wake)
            yield from ended
        return self.wait()

    def _abandon(self) -> None:
        """Like `wait`, but ends the communicator if the other ranks do not answer, and raises no error."""
        with self._lock:
            if not self._ended:
                self._end(library.goss_abandon(ctypes.byref(self._handle)))

    def _call_listeners(self) -> None:
        self._called = True
        while self._listeners:
            self._listeners.pop()()

    def _end(self, status: int) -> None:
        self._ended = True
        self._comm._forget(self)
        try:
            self._comm._end_call(status, *self._places)
        except Error as error:
            self._error = error
        except (KeyboardInterrupt, SystemExit):
            self._error = PeerError(Status.PEER, "the call was interrupted, and has no result")
            raise


class AverageRequest(Request):
    """Its array has the total. Every `wait` reads that anew, since the end of a step may repeat the call."""

    def wait(self) -> float:
        return super().wait().weight
