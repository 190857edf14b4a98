"""Ctrl-C while the main thread waits in the library."""

from __future__ import annotations

import atexit
import ctypes
import signal
import threading

from .library import Interrupt, library

# A KeyboardInterrupt or SystemExit that has made a call fail, since it came while the library called Python.
interruptions: list[BaseException] = []


class _Answers(dict[int, int]):
    """From whether SIGINT has come to whether the wait ends. It ends if the signal's handler raises an exception."""

    def __missing__(self, _has_come: int) -> int:
        handler = signal.getsignal(signal.SIGINT)
        try:
            if callable(handler):
                handler(signal.SIGINT, None)
        except BaseException as interruption:
            interruptions.append(interruption)
            return 1
        return 0


# Until SIGINT comes, this function runs no line of Python. Any such line would run the handlers of other signals in the
# midst of a call, and those handlers may use the communicator, for example to save a checkpoint.
_is_asked = Interrupt(map(_Answers({0: 0}).__getitem__, iter(ctypes.pythonapi.PyOS_InterruptOccurred, None)).__next__)


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def heed_ctrl_c() -> None:
    """Python handles signals only on the main thread, so on other threads this does nothing."""
    if _is_main_thread():
        library.goss_set_interrupt(_is_asked)


def raise_interruption() -> None:
    """Raises what has interrupted a wait of the calling thread, if anything has."""
    if interruptions and _is_main_thread():
        heed_ctrl_c()  # Later waits are not interrupted.
        raise interruptions.pop()


heed_ctrl_c()
atexit.register(library.goss_set_interrupt, None)  # Code in C may wait after Python has ended.
