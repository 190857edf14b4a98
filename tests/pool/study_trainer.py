"""study_trainer.py STUDY takes|slow: a trainer of many_runs.py. It answers each line of its input with its state, as
JSON, and ends the study when its input ends.

One that `takes` writes three numbers for each row of study_run.c to STUDY.RANK: the run, the index, and 1 if the row is
whole. A `slow` one takes few rows, and sleeps in between.
"""

import ctypes
import json
import os
import select
import sys
import time
from pathlib import Path
from typing import BinaryIO

import numpy

import gossamer

WORDS = 1000
MODEL = bytes(100_000)
# So few rows keep each message below 32 KiB. Of longer ones a trainer keeps as many spare blocks as were once under
# way, which depends on chance, and would hide or feign a leak. block_cache_test.cpp has their bound.
CAPACITY = 8


class MallocInfo(ctypes.Structure):
    _fields_ = [
        (name, ctypes.c_size_t)
        for name in "arena ordblks smblks hblks hblkhd usmblks fsmblks uordblks fordblks keepcost".split()
    ]


def heap_bytes() -> int:
    """In use. Unlike the resident memory, this shows a small leak among freed blocks."""
    mallinfo2 = ctypes.CDLL(None).mallinfo2
    mallinfo2.restype = MallocInfo
    info = mallinfo2()
    return info.uordblks + info.hblkhd


def record(pool: gossamer.Pool, file: BinaryIO) -> None:
    rows, _ = pool.take()
    runs, indices = rows[:, 0], rows[:, 1]
    expected = numpy.outer((runs << 20) + indices + 1, 2 * numpy.arange(2, WORDS, dtype="uint32") + 1)
    whole = (rows[:, 2:] == expected).all(axis=1)
    file.write(numpy.column_stack([runs, indices, whole]).astype("uint32").tobytes())


def state(pool: gossamer.Pool) -> dict[str, int]:
    info = pool.query()
    return {
        "present": info.present_runs,
        "finished": info.finished_runs,
        "lost": info.lost_runs,
        "arrived": info.arrived_rows,
        "descriptors": len(os.listdir("/proc/self/fd")),
        "threads": len(os.listdir("/proc/self/task")),
        "heap": heap_bytes(),
        "resident": int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE"),
    }


def main(study: str, pace: str) -> None:
    with gossamer.Comm() as comm, open(f"{study}.{comm.rank}", "wb") as file:
        row = numpy.zeros(WORDS, "uint32")
        pool = comm.pool(row, capacity=CAPACITY, keep="until_taken", stream=True, model=bytes, meet=study)
        if comm.rank == 0:
            pool.publish(MODEL)
        while True:
            if pace == "slow":
                time.sleep(0.2)
                pool.take(64)
            else:
                pool.wait(0.05)
                record(pool, file)
            if select.select([sys.stdin], [], [], 0)[0]:
                if not sys.stdin.readline():
                    break
                print(json.dumps(state(pool)), flush=True)
        pool.finish()
        record(pool, file)


if __name__ == "__main__":
    main(*sys.argv[1:])
