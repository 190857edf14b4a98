"""A proxy through which workers with `proxy=PORT` make all their TCP connections. See sudden_death.hpp."""

import contextlib
import socket
import threading


class Connection:
    def __init__(self, port):
        self.port = port  # at which the caller wants to arrive
        self.up, self.down = bytearray(), bytearray()


class Proxy:
    """`route(port)` says where a connection goes. `change(connection, is_up, data)` says which bytes are passed on."""

    def __init__(self):
        self.connections = []
        self.route = lambda port: port
        self.change = lambda connection, is_up, data: data
        self._listener = socket.create_server(("", 0), backlog=1024)
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=self._listener.accept()[:1], daemon=True).start()

    def _serve(self, near):
        first, _, high, low = map(int, near.getsockname()[0].split("."))
        connection = Connection(high << 8 | low)
        with near, contextlib.suppress(OSError):
            assert first == 127
            with socket.create_connection(("127.0.0.1", self.route(connection.port))) as far:
                self.connections.append(connection)
                back = threading.Thread(target=self._pass, args=(connection, False, far, near), daemon=True)
                back.start()
                self._pass(connection, True, near, far)
                back.join()

    def _pass(self, connection, is_up, source, target):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                (connection.up if is_up else connection.down).extend(data)
                target.sendall(self.change(connection, is_up, data))
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
