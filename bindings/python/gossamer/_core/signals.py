"""Ctrl-C while the main thread waits in the library."""

from __future__ import annotations

import atexit
import ctypes
import functools
import operator
import signal
import threading
from typing import Callable

from .library import Interrupt, library

# A KeyboardInterrupt or SystemExit that has made a call fail, since it came while the library called Python.
interruptions: list[BaseException] = []


_GO_ON, _END = (0).__int__, (1).__int__
_SEND_AGAIN = functools.partial(getattr(ctypes.CDLL(None), "raise"), signal.SIGINT)  # It returns 0.


class _Answers(dict[int, Callable[[], int]]):
    """From whether SIGINT has come to a function of C that says whether the wait ends.

    A handler of the program may use the communicator, for example to save a checkpoint. So its signal stays pending
    until the call has ended."""

    def __missing__(self, _has_come: int) -> Callable[[], int]:
        if signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
            return _SEND_AGAIN
        interruptions.append(KeyboardInterrupt())
        return _END


# Until SIGINT comes, this function runs no line of Python. Any such line would run the handlers of other signals.
_answers = map(_Answers({0: _GO_ON}).__getitem__, iter(ctypes.pythonapi.PyOS_InterruptOccurred, None))
_is_asked = Interrupt(map(operator.methodcaller("__call__"), _answers).__next__)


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
