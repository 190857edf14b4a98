"""Several hosts send their parts of some bytes to one host, by plain TCP under BBR. churn.py compares a newcomer's
state with that.

    plain_transfer.py receive SENDERS     prints the median of the seconds from the receiver's request to the last byte,
                                          and the times at which the transfers have begun and ended
    plain_transfer.py ADDRESS BYTES       sends
"""

import select
import socket
import statistics
import sys
import time

PORT = 29700
TRANSFERS = 15  # Each has new connections, as a newcomer has.


def receive(listener, senders):
    connections = [listener.accept()[0] for _ in range(senders)]
    start = time.monotonic()
    for each in connections:
        each.send(b"?")
    sending = set(connections)
    while sending:
        sending -= {each for each in select.select(sending, [], [])[0] if not each.recv(1 << 20)}
    seconds = time.monotonic() - start
    for each in connections:
        each.close()
    return start, seconds


def send(address, part):
    with socket.create_connection((address, PORT)) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"bbr")
        connection.recv(1)
        connection.sendall(part)
        connection.shutdown(socket.SHUT_WR)
        connection.recv(1)  # The next handshake must not meet the queues of this transfer.


def main(where, number):
    if where == "receive":
        with socket.create_server(("", PORT)) as listener:
            print("listening", flush=True)
            starts, seconds = zip(*(receive(listener, number) for _ in range(TRANSFERS)), strict=True)
            print(statistics.median(seconds), starts[0], time.monotonic())
    else:
        for _ in range(TRANSFERS):
            send(where, bytes(number))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
