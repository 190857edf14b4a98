"""Ctrl-C while the main thread waits in the library."""

from __future__ import annotations

import _signal
import atexit
import ctypes
import itertools
import operator
import signal
import threading

from .library import Interrupt, library

# A KeyboardInterrupt or SystemExit that has made a call fail, since it came while the library called Python.
interruptions: list[BaseException] = []


class _Answers(dict[int, int]):
    """From whether SIGINT has come to whether the wait ends."""

    def __missing__(self, _has_come: int) -> int:
        interruptions.append(KeyboardInterrupt())
        return 1


# Until SIGINT comes, `_is_asked` runs no line of Python, since any such line would run the handlers of signals. So it
# is made of iterators of C. A look at SIGINT takes the signal away. A handler of the program may use the communicator,
# for example to save a checkpoint. So under such a handler nothing looks, and the signal waits for the call's end.
_handlers = map(_signal.getsignal, itertools.repeat(signal.SIGINT))
_are_default = map(operator.is_, _handlers, itertools.repeat(signal.default_int_handler))
_looks = map({True: ctypes.pythonapi.PyOS_InterruptOccurred, False: (0).__int__}.__getitem__, _are_default)
_have_come = map(operator.methodcaller("__call__"), _looks)
_is_asked = Interrupt(map(_Answers({0: 0}).__getitem__, _have_come).__next__)


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def heed_ctrl_c() -> None:
    """Python handles signals only on the main thread, so on other threads this does nothing."""
    if _is_main_thread():
        library.goss_set_interrupt(_is_asked)


def keep_interruption(error: BaseException) -> None:
    """For a callback, which cannot raise. The call raises the error when it has returned from the library."""
    if _is_main_thread():
        interruptions.append(error)


def raise_interruption() -> None:
    """Raises what has interrupted a wait of the calling thread, if anything has."""
    if interruptions and _is_main_thread():
        heed_ctrl_c()  # Later waits are not interrupted.
        raise interruptions.pop()


heed_ctrl_c()
atexit.register(library.goss_set_interrupt, None)  # Code in C may wait after Python has ended.
