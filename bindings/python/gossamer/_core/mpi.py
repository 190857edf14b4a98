"""A goss_messages over mpi4py. Only its opening and closing run Python: mpi4py may hold the interpreter's lock while
it waits for other ranks, so the library sends its messages by MPI's C functions."""

from __future__ import annotations

import array
import atexit
import ctypes
import functools
import importlib
import os
import sys
import traceback
from typing import Any, Callable, Optional

from .errors import check
from .library import library
from .signals import interruptions

_FUNNELED, _MULTIPLE = 0, 2  # goss_threads
_int, _pointer, _size = ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t
_End = ctypes.CFUNCTYPE(None, _pointer)
_Open = ctypes.CFUNCTYPE(_int, ctypes.py_object, _End, _pointer, ctypes.POINTER(_pointer))
_Close = ctypes.CFUNCTYPE(None, _pointer)


class Messages(ctypes.Structure):
    """goss_messages"""

    _fields_ = [
        ("struct_size", _size),
        ("request_bytes", _size),
        ("threads", _int),
        ("is_simulated", _int),
        ("context", ctypes.py_object),
        ("open", _Open),
        *((name, _pointer) for name in ("isend", "irecv", "any", "cancel")),
        ("close", _Close),
        ("progress", _pointer),
        ("error_string", _pointer),
        ("needs_threads", _int),
    ]


_FUNCTIONS = "MPI_Isend", "MPI_Irecv", "MPI_Testany", "MPI_Iprobe", "MPI_Cancel", "MPI_Request_free"


class _LinkedChannel(ctypes.Structure):
    """goss_linked_channel"""

    _fields_ = [*((name, _pointer) for name in _FUNCTIONS), ("comm", _size), ("byte", _size)]


def _has_world(mpi: Any) -> bool:
    """Whether the program is between MPI_Init and MPI_Finalize. If not, it can only use sessions."""
    return bool(mpi.Is_initialized() and not mpi.Is_finalized())


def allgather_by_mpi(group: Any, mine: bytes) -> list[bytes]:
    """One MPI_Allgather of MPI_BYTE, as ranks in C and Fortran make it. mpi4py's `allgather` would send pickles."""
    byte = sys.modules["mpi4py.MPI"].BYTE
    blobs = bytearray(len(mine) * group.Get_size())
    group.Allgather([mine, byte], [blobs, byte])
    return [bytes(blobs[rank * len(mine) : (rank + 1) * len(mine)]) for rank in range(group.Get_size())]


class _Channel:
    def __init__(self, group: Any, end: Callable[[], None]) -> None:
        self.mpi: Any = sys.modules["mpi4py.MPI"]
        self._session: Any = None
        if _has_world(self.mpi):
            self.comm = group.Split(0, 0)
            _watch_finalize(self.mpi)
        else:
            self.comm = self._in_own_session(group)
        self.comm.Set_errhandler(self.mpi.ERRORS_RETURN)
        linked = ctypes.CDLL(self.mpi.__file__)  # It also finds the functions of the MPI that it is linked with.
        functions = (ctypes.cast(linked[name], _pointer) for name in _FUNCTIONS)
        self.linked = _LinkedChannel(*functions, self.mpi._handleof(self.comm), self.mpi._handleof(self.mpi.BYTE))
        self._end = end
        self._process = os.getpid()

    def end(self) -> None:
        if self._process == os.getpid():
            self._end()

    def close(self) -> None:
        self.comm.Free()
        if self._session is not None:
            self._session.Finalize()

    def _in_own_session(self, group: Any) -> Any:
        """Nothing tells a library of the end of the program's session, so this session must outlive that session."""
        self._session = self.mpi.Session.Init()
        everybody = self._session.Create_group("mpi://WORLD")
        ranks = array.array("i", [0]) * group.Get_size()
        group.Allgather(array.array("i", [everybody.rank]), ranks)
        members = everybody.Incl(ranks.tolist())
        comm = self.mpi.Intracomm.Create_from_group(members, "gossamer")
        members.Free()
        everybody.Free()
        return comm


_channels: dict[int, _Channel] = {}


@functools.cache
def _watch_finalize(mpi: Any) -> None:
    """The attribute is never deleted: the program may close a communicator while MPI walks through the attributes."""
    mpi.COMM_SELF.Set_attr(mpi.Comm.Create_keyval(delete_fn=lambda *_attribute: _end_all()), True)


@_Open
def _open(group: Any, end: Callable[[int], None], context: int, handle: Any) -> int:
    """No exception passes through C. So the library gets an error code, and the exception is printed or kept."""
    try:
        channel = _Channel(group, lambda: end(context))
    except Exception:
        traceback.print_exc()
        return 1
    except BaseException as interruption:  # of a signal's handler, which Python runs in this callback
        interruptions.append(interruption)
        return 1
    handle[0] = ctypes.addressof(channel.linked)
    _channels[handle[0]] = channel
    return 0


@_Close
def _close(handle: int) -> None:
    _channels.pop(handle).close()


def messages_of(group: Any) -> Optional[Messages]:
    """The table for a communicator of mpi4py. None for any other group."""
    mpi = sys.modules.get("mpi4py.MPI")
    if mpi is None or not isinstance(group, mpi.Intracomm):
        return None
    # The adapters call the library from threads of their own, which a program cannot serialize with its MPI calls.
    threads = _MULTIPLE if _has_world(mpi) and mpi.Query_thread() == mpi.THREAD_MULTIPLE else _FUNNELED
    sizes = ctypes.sizeof(Messages), mpi._sizeof(mpi.Request)
    messages = Messages(*sizes, threads, context=group, open=_open, close=_close, needs_threads=1)
    check(library.goss_messages_link(ctypes.byref(messages)))
    return messages


def abort_at_exit() -> None:
    """For a program that has failed. It would wait in MPI_Finalize, and a solver that drops rows would never notice."""
    mpi = sys.modules.get("mpi4py.MPI")
    if mpi is not None and _has_world(mpi):
        importlib.import_module("mpi4py.run").set_abort_status(1)


@atexit.register
def _end_all() -> None:
    """mpi4py finalizes MPI after Python has ended, and then none of these functions can be called."""
    for channel in reversed(list(_channels.values())):
        channel.end()
