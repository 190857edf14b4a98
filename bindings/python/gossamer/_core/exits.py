"""Whether the program is ending by a failure. Python tells its exit handlers of exceptions, but not of exit codes."""

from __future__ import annotations

import functools
import sys
import threading
from typing import Any, NoReturn

_has_failed = False


class _Exit(SystemExit):
    """A program may catch an exit. So only an exit counts whose code the interpreter reads, outside of all frames."""

    def __getattribute__(self, name: str) -> Any:
        global _has_failed
        value = super().__getattribute__(name)
        if name == "code" and sys._getframe().f_back is None:
            _has_failed = value not in (None, 0)
        return value


@functools.cache
def watch_exits() -> None:
    """From now on `has_failed` knows of `sys.exit`, and under `python -m mpi4py` of every exit."""
    mpi: Any = sys.modules.get("mpi4py.MPI")
    if set_abort_status := getattr(mpi, "_set_abort_status", None):

        def note_abort(status: int) -> None:
            global _has_failed
            _has_failed = status != 0
            set_abort_status(status)

        mpi._set_abort_status = note_abort
    plain = sys.exit

    @functools.wraps(plain)
    def watched(*status: Any) -> NoReturn:
        try:
            plain(*status)
        except SystemExit as ending:
            if ending.code in (None, 0) or threading.current_thread() is not threading.main_thread():
                raise
            raise _Exit(*ending.args) from None

    sys.exit = watched


def has_failed() -> bool:
    """For exit handlers."""
    return _has_failed or getattr(sys, "last_type", None) is not None
