"""Ctrl-C in a backward pass on an accelerator.

PyTorch runs such a pass on a thread of its own. Python tells only the main thread of signals, and that thread sleeps in
PyTorch until the pass has ended. So a pass that has to wait for long takes SIGINT over until its wait ends.
"""

from __future__ import annotations

import contextlib
import ctypes
import signal
import sys
import threading
from collections.abc import Iterator
from typing import Optional

import torch

from .._core.library import Interrupt, library

_SECONDS = 0.1  # A waiting thread looks so often for Ctrl-C.

_set_handler = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_int, ctypes.c_void_p)(("PyOS_setsig", ctypes.pythonapi))
_get_handler = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_int)(("PyOS_getsig", ctypes.pythonapi))
# A handler must be a function of C. This one replaces itself by SIG_IGN, which any thread can see. A second Ctrl-C
# then does nothing, while the first is on its way to the program.
_IGNORES_FURTHER = ctypes.cast(ctypes.CDLL(None).sigignore, ctypes.c_void_p)
_taken = threading.Lock()


def _holds_up_main_thread() -> bool:
    frame = sys._current_frames().get(threading.main_thread().ident or 0)
    is_in_autograd = frame is not None and frame.f_globals.get("__name__", "").startswith("torch.autograd")
    return is_in_autograd and torch._C._current_graph_task_id() >= 0


class _CtrlC:
    """Notices SIGINT from the first call of `has_come` on. A handler of the program stays in place."""

    def __init__(self) -> None:
        self._pythons_handler: Optional[int] = None

    def has_come(self) -> bool:
        if self._pythons_handler is not None:
            return _get_handler(signal.SIGINT) == signal.SIG_IGN
        is_default = signal.getsignal(signal.SIGINT) is signal.default_int_handler
        if is_default and _holds_up_main_thread() and _taken.acquire(blocking=False):
            self._pythons_handler = _set_handler(signal.SIGINT, _IGNORES_FURTHER) or 0
        return False

    def end(self) -> None:
        """Gives SIGINT back to Python. Raises KeyboardInterrupt if the signal has come."""
        if self._pythons_handler is not None:
            has_come = _set_handler(signal.SIGINT, self._pythons_handler) == signal.SIG_IGN
            _taken.release()
            if has_come:
                raise KeyboardInterrupt from None


@contextlib.contextmanager
def heeding_ctrl_c() -> Iterator[None]:
    """For a part of a backward pass that waits in the library."""
    if threading.current_thread() is threading.main_thread():
        yield
        return
    ctrl_c = _CtrlC()
    is_asked = Interrupt(ctrl_c.has_come)
    library.goss_set_interrupt(is_asked)
    try:
        yield
    finally:
        library.goss_set_interrupt(None)
        ctrl_c.end()


def wait_for(event: threading.Event) -> None:
    """Like `event.wait()`, for any thread."""
    ctrl_c = _CtrlC()
    try:
        while not event.wait(_SECONDS) and not ctrl_c.has_come():
            pass
    finally:
        ctrl_c.end()
