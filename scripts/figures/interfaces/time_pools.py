"""Pools, streams and studies in Python. Small rows have 64 B, and large rows 1 MiB."""

from __future__ import annotations

import itertools
import os
import tempfile
from typing import Any

import numpy
from timing import TCP, Rank, Work, on_one_core

import gossamer

BATCH = 32


def numbered_rows(count: int, floats: int) -> Any:
    return numpy.arange(count, dtype="float32").repeat(floats).reshape(count, floats)


def expect_whole_rows(rows: Any) -> None:
    assert (rows == rows[:, :1]).all() and len(numpy.unique(rows[:, 0])) > 1


def time_pool(rank: Rank, size: str, floats: int, capacity: int, calls: int) -> None:
    rows, store = numbered_rows(BATCH, floats), numbered_rows(capacity, floats)
    random = numpy.random.default_rng(0)

    def copy() -> None:
        store[:BATCH] = rows

    with gossamer.Comm("log=error seed=1") as comm, comm.pool(rows[0], capacity=capacity, keep="newest") as pool:
        for _ in range(capacity // BATCH):
            pool.add(rows)
        adding = Work(lambda: pool.add(rows), calls, prepare=pool.deal)
        rank.print_row(f"`add`, 32 {size} rows", "a copy", *rank.processor_seconds(adding, Work(copy, calls)))
        pool.deal()
        drawing = Work(lambda: pool.draw(BATCH), calls)
        indexing = Work(lambda: store[random.integers(0, capacity, BATCH)], calls)
        rank.print_row(f"`draw`, 32 {size} rows", "indexing", *rank.processor_seconds(drawing, indexing))
        if size == "large":
            seconds = rank.processor_seconds(Work(pool.save), Work(store.tobytes), turns=3)
            rank.print_row("`save`, 128 MiB", "`tobytes`", *seconds)
            pool.load(pool.save())
        assert len(pool) == capacity
        expect_whole_rows(pool.draw(BATCH))


def time_take(rank: Rank, call: str, varies: bool) -> None:
    """Rank 0 is the trainer. Its time begins when the rows have arrived."""
    frames = [numpy.full((100 + varies * number, 3), number, "float32") for number in range(8 * BATCH)]
    stacked = None if varies else numpy.stack(frames)
    taken: list[Any] = []

    def copy() -> Any:
        return [frame.copy() for frame in frames] if stacked is None else stacked.copy()

    with gossamer.Comm("log=error") as comm:
        row, capacity = gossamer.Varying(frames[0]) if varies else frames[0], len(frames) * (rank.number == 0)
        with comm.pool(row, capacity=capacity, keep="until_taken", stream=True) as pool:

            def deliver() -> None:
                if rank.number == 1:
                    for each in frames if stacked is None else [stacked]:
                        pool.add(each)
                    pool.deal()
                while len(pool) < capacity:
                    pool.wait(0.01)

            def take() -> None:
                taken[:] = [pool.take()[0]] if rank.number == 0 else []

            rank.print_row(call, "a copy", *rank.processor_seconds(Work(take, prepare=deliver), Work(copy), turns=15))
            pool.finish()
    for rows in taken:
        assert all(numpy.array_equal(got, given) for got, given in zip(rows, frames, strict=True))


def time_attach(rank: Rank, place: str) -> None:
    """Rank 0 makes a run with one row in each turn. A communicator of the two ranks is the floor."""
    row, turns, counts = numpy.ones((1, 16), "float32"), 5, itertools.count(1)
    os.environ["GOSSAMER_SECRET"] = place

    def run() -> None:
        if rank.number == 0:
            with gossamer.attach(f"meet={place} log=error", row[0]) as pool:
                pool.add(row)
                pool.deal()

    def train() -> None:
        runs = next(counts)
        while study.query().finished_runs < runs:
            study.wait(0.005)
        study.deal()

    with gossamer.Comm("log=error interface=lo", (0, 1, lambda mine: [mine])) as alone:
        study = alone.pool(row[0], capacity=100, stream=True, meet=place) if rank.number == 1 else []
        connecting = Work(lambda: gossamer.Comm(TCP).close())
        seconds = rank.processor_seconds(Work(train if rank.number == 1 else run), connecting, turns=turns)
        rank.print_row("`attach`, one row", "a communicator", *seconds)
        assert len(study) == rank.number * (1 + turns)


def main() -> None:
    on_one_core(time_pool, "small", 16, 1 << 16, 200, ranks=1)
    on_one_core(time_pool, "large", 1 << 18, 128, 1, ranks=1)
    on_one_core(time_take, "`take`, 256 rows", False)
    on_one_core(time_take, "`take`, 256 varying rows", True)
    with tempfile.TemporaryDirectory() as folder:
        on_one_core(time_attach, f"{folder}/study")


if __name__ == "__main__":
    main()
