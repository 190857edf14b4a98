"""A goss_messages over mpi4py. gossamer_mpi.h has the same in C."""

from __future__ import annotations

import array
import atexit
import ctypes
import functools
import importlib
import itertools
import os
import sys
import traceback
from typing import Any, Callable, Optional

from .signals import interruptions

_FUNNELED, _MULTIPLE = 0, 2  # goss_threads
_Request = ctypes.c_int64  # holds a key of _Channel.requests
_int, _pointer, _size = ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t
_End = ctypes.CFUNCTYPE(None, _pointer)
_Open = ctypes.CFUNCTYPE(_int, ctypes.py_object, _End, _pointer, ctypes.POINTER(_pointer))
_Start = ctypes.CFUNCTYPE(_int, _pointer, _int, _int, _pointer, _size, ctypes.POINTER(_Request))
_Any = ctypes.CFUNCTYPE(_int, _pointer, _int, ctypes.POINTER(_Request), _int, ctypes.POINTER(_int))
_Cancel = ctypes.CFUNCTYPE(_int, _pointer, ctypes.POINTER(_Request))
_Close = ctypes.CFUNCTYPE(None, _pointer)
_Progress = ctypes.CFUNCTYPE(_int, ctypes.py_object)  # A channel's handle is the address of its communicator.


class Messages(ctypes.Structure):
    """goss_messages"""

    _fields_ = [
        ("struct_size", _size),
        ("request_bytes", _size),
        ("threads", _int),
        ("is_simulated", _int),
        ("context", ctypes.py_object),
        ("open", _Open),
        ("isend", _Start),
        ("irecv", _Start),
        ("any", _Any),
        ("cancel", _Cancel),
        ("close", _Close),
        ("progress", _Progress),
        ("error_string", _pointer),  # NULL, since MPI's errors are printed as exceptions
        ("needs_threads", _int),
    ]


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
        self.memory = (getattr(self.mpi, "buffer", None) or self.mpi.memory).fromaddress  # mpi4py 4, or 3
        self.requests: dict[int, Any] = {}
        self._end = end
        self._process = os.getpid()

    def keep(self, request: Any) -> int:
        number = next(_numbers)
        self.requests[number] = request
        return number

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


_numbers = itertools.count(1)
_channels: dict[int, _Channel] = {}


@functools.cache
def _watch_finalize(mpi: Any) -> None:
    """The attribute is never deleted: the program may close a communicator while MPI walks through the attributes."""
    mpi.COMM_SELF.Set_attr(mpi.Comm.Create_keyval(delete_fn=lambda *_attribute: _end_all()), True)


@functools.cache
def _progress_of(mpi: Any) -> Any:
    """No message matches the probe. No line of Python runs either, so signal handlers wait for the end of the call."""
    return _Progress(mpi.Comm.Iprobe)


def _with_code(function: Callable[..., None]) -> Callable[..., int]:
    """No exception passes through C. So the library gets an error code, and the exception is printed or kept."""

    @functools.wraps(function)
    def guarded(*arguments: Any) -> int:
        try:
            function(*arguments)
        except Exception:
            traceback.print_exc()
            return 1
        except BaseException as interruption:  # of a signal's handler, which Python runs in this callback
            interruptions.append(interruption)
            return 1
        return 0

    return guarded


@_Open
@_with_code
def _open(group: Any, end: Callable[[int], None], library: int, handle: Any) -> None:
    channel = _Channel(group, lambda: end(library))
    handle[0] = id(channel.comm)
    _channels[handle[0]] = channel


@_Start
@_with_code
def _isend(handle: int, peer: int, tag: int, data: int, count: int, request: Any) -> None:
    channel = _channels[handle]
    request[0] = channel.keep(channel.comm.Isend([channel.memory(data, count), channel.mpi.BYTE], peer, tag))


@_Start
@_with_code
def _irecv(handle: int, peer: int, tag: int, data: int, count: int, request: Any) -> None:
    channel = _channels[handle]
    request[0] = channel.keep(channel.comm.Irecv([channel.memory(data, count), channel.mpi.BYTE], peer, tag))


@_Any
@_with_code
def _any(handle: int, count: int, requests: Any, _block: int, index: Any) -> None:
    channel = _channels[handle]
    found, is_done = channel.mpi.Request.Testany([channel.requests[number] for number in requests[:count]])
    if is_done:
        del channel.requests[requests[found]]
        index[0] = found


@_Cancel
@_with_code
def _cancel(handle: int, request: Any) -> None:
    receive = _channels[handle].requests.pop(request[0])
    receive.Cancel()
    receive.Free()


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
    sizes = ctypes.sizeof(Messages), ctypes.sizeof(_Request)
    functions = _open, _isend, _irecv, _any, _cancel, _close, _progress_of(mpi)
    return Messages(*sizes, threads, 0, group, *functions, needs_threads=1)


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
