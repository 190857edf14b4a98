#!/usr/bin/env python3
"""reserved_port.py COMMAND…: runs the command with a MASTER_PORT that is reserved until the command ends."""

from __future__ import annotations

import os
import random
import signal
import socket
import sys
import weakref

FIRST = 10000
END = 20000  # From here on the library derives ports, and would listen on a reserved one.


class ReservedPort:
    """A TCP port on which ranks may listen, and which nobody else gets until release() or the end of this object.
    With `count`, `number` is the first of so many ports. reserved_port.hpp says how it works."""

    def __init__(self, count: int = 1) -> None:
        self.sockets: list[socket.socket] = []
        self.release = weakref.finalize(self, _close, self.sockets)
        choices = END - FIRST - count + 1
        start = random.SystemRandom().randrange(choices)
        for offset in range(choices):
            self.number = FIRST + (start + offset) % choices
            if all(map(self._try_to_hold, range(self.number, self.number + count))):
                return
            _close(self.sockets)
        raise OSError("no port can be reserved")

    def _try_to_hold(self, port: int) -> bool:
        held = socket.socket()
        self.sockets.append(held)
        try:
            held.bind(("", port))
        except OSError:
            return False
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return True


def _close(sockets: list[socket.socket]) -> None:
    while sockets:
        sockets.pop().close()


if __name__ == "__main__":
    port = ReservedPort()
    port.sockets[0].set_inheritable(True)
    for number in signal.SIGPIPE, signal.SIGXFSZ:  # Python ignores them, and the command would inherit that.
        signal.signal(number, signal.SIG_DFL)
    os.execvpe(sys.argv[1], sys.argv[1:], {**os.environ, "MASTER_PORT": str(port.number)})
