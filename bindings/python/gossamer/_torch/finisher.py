"""Requests become futures of PyTorch's."""

from __future__ import annotations

import contextlib
import queue
import threading
from typing import Any, Callable, NamedTuple, Optional

import torch

from .._core.devices import accelerator_of
from .ctrl_c import wait_for


def ends_within(future: torch.futures.Future[Any], seconds: Optional[float] = None) -> bool:
    """Waits for the future. Unlike the future's own `wait`, this function sees Ctrl-C."""
    if future.done():
        return True
    ended = threading.Event()
    future.add_done_callback(lambda _: ended.set())
    if seconds is None:
        wait_for(ended)
    return ended.wait(seconds)


def result_of(future: torch.futures.Future[Any]) -> Any:
    """Like `future.wait()`, but sees Ctrl-C."""
    ends_within(future)
    return future.wait()


class _Call(NamedTuple):
    end: Callable[[], Any]
    future: torch.futures.Future[Any]
    stream: Any


def _end(call: _Call) -> None:
    with contextlib.ExitStack() as place:
        try:
            if call.stream is not None:
                # A thread begins on device 0. To leave a stream would return there, and make a context there.
                accelerator = accelerator_of(call.stream.device)
                accelerator.set_device(call.stream.device)
                place.enter_context(accelerator.stream(call.stream))
            call.future.set_result(call.end())
        except Exception as error:
            call.future.set_exception(error)


class Finisher:
    """A thread that ends calls in the order in which they were made, so that the program can go on."""

    def __init__(self) -> None:
        self._calls: queue.SimpleQueue[Optional[_Call]] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, name="gossamer", daemon=True)
        self._thread.start()

    def future(self, end: Callable[[], Any], stream: Any = None) -> torch.futures.Future[Any]:
        """A future for what `end()` returns, or raises: it waits for the call's requests.

        stream: the stream to which the data belong, if they are in device memory. What `end` does with them, and
        the future's event, are on this stream, too, so that nobody gets their memory before.
        """
        future: torch.futures.Future[Any] = torch.futures.Future(devices=[] if stream is None else [stream.device])
        # A future's callback may wait for this call. After close() nobody else would make the call.
        if threading.current_thread() is self._thread or not self._thread.is_alive():
            _end(_Call(end, future, stream))
        else:
            self._calls.put(_Call(end, future, stream))
        return future

    def close(self) -> None:
        """Returns when all calls have ended."""
        self._calls.put(None)
        self._thread.join()

    def _run(self) -> None:
        while True:
            call = self._calls.get()
            if call is None:
                return
            _end(call)
            del call  # it holds the program's arrays
