"""Makes a communicator of each line of its input, and a matrix in it: of as many threads as the topology needs."""

import re
import sys
import threading

import gossamer

SIZES = (4, 2, 8, 6, 3, 12, 16, 9, 32)


class Rank(threading.Thread):
    def __init__(self, rank: int, size: int, config: str, blobs: list, meeting: threading.Barrier) -> None:
        super().__init__()
        self.place = (rank, size, self.allgather)
        self.config = config
        self.blobs = blobs
        self.meeting = meeting
        self.error = None
        self.start()

    def allgather(self, blob: bytes) -> list:
        self.blobs[self.place[0]] = blob
        self.meeting.wait()
        everybody = list(self.blobs)
        self.meeting.wait()
        return everybody

    def run(self) -> None:
        try:
            with gossamer.Comm(self.config, self.place) as comm:
                comm.tensor("layer1", shape=(128, 128), dtype="float32")
        except gossamer.Error as error:
            self.error = error


def error_of(config: str, size: int) -> object:
    blobs, meeting = [b""] * size, threading.Barrier(size, timeout=30)
    ranks = [Rank(rank, size, config, blobs, meeting) for rank in range(size)]
    for rank in ranks:
        rank.join()
    return next((rank.error for rank in ranks if rank.error), None)


failed = False
for line in sys.stdin:
    config = re.sub(r"\s#.*", "", line).strip()
    if not config:
        continue
    if "transport=" not in config:
        config += " transport=tcp" if "on_failure=shrink" in config else " transport=inproc"
    for size in SIZES:
        error = error_of(config, size)
        if error is None:
            break
    else:
        print(f"{config}: {error}")
        failed = True
sys.exit(failed)
