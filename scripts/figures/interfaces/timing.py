"""Ranks that time calls in turn, and print rows for scripts/figures/interfaces.sh."""

from __future__ import annotations

import os
import statistics
import sys
import time
from collections.abc import Callable
from typing import NamedTuple

import launch

#: The ranks of one host behave like ranks of different hosts.
TCP = "transport=tcp node=off interface=lo timeout=300 log=error "
CORES = sorted(os.sched_getaffinity(0))

Call = Callable[[], object]


def _nothing() -> None: ...


class Work(NamedTuple):
    """A turn makes several calls. The clock starts after `prepare`, and stops after `finish`."""

    call: Call
    calls: int = 1
    prepare: Call = _nothing
    finish: Call = _nothing


def until_idle() -> None:
    """Returns when the threads of this process have done what a call has left to them."""
    spent = 1.0
    while spent > 0.001:
        start = time.process_time()
        time.sleep(0.02)
        spent = time.process_time() - start


class Rank(NamedTuple):
    """All ranks call the methods together. Rank 0's times count."""

    number: int
    meet: Call

    def processor_seconds(self, *works: Work, turns: int = 5, warm_turns: int = 1) -> list[float]:
        """The median processor time of a call of each work, over all threads of the process."""
        rounds = [[self._turn(work) for work in works] for _ in range(warm_turns + turns)]
        return [statistics.median(each) for each in zip(*rounds[warm_turns:], strict=True)]

    def wall_seconds(self, *works: Work, turns: int = 5) -> list[float]:
        """The median time of a single call of each work, for ranks that have a core each."""
        samples: list[list[float]] = [[] for _ in works]
        for _ in range(turns):
            for work, seconds in zip(works, samples, strict=True):
                call = work.call
                call()
                self.meet()
                for _ in range(work.calls):
                    start = time.perf_counter()
                    call()
                    seconds.append(time.perf_counter() - start)
        return [statistics.median(each) for each in samples]

    def print_row(self, call: str, floor: str, our_seconds: float, their_seconds: float) -> None:
        if self.number == 0:
            print(call, our_seconds, their_seconds, floor, sep="\t", flush=True)

    def _turn(self, work: Work) -> float:
        work.prepare()
        self.meet()
        call, start = work.call, time.process_time()
        for _ in range(work.calls):
            call()
        work.finish()
        return (time.process_time() - start) / work.calls


def on_one_core(body: Callable[..., None], *arguments: object, ranks: int = 2) -> None:
    """Runs body(rank, *arguments) in forks of this process, and exits if one of them fails."""
    barrier = launch.CONTEXT.Barrier(ranks)

    def main(number: int) -> None:
        os.sched_setaffinity(0, CORES[-1:])
        body(Rank(number, barrier.wait), *arguments)
        barrier.wait()

    if not launch.run_forks(ranks, main):
        sys.exit(f"{body.__name__} has failed")
