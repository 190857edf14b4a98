"""Runs one codec on a ring whose ranks are threads."""

from __future__ import annotations

import contextlib
import ctypes
import math
import threading
import time
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, NamedTuple

from .._core.communicator import Comm
from .._core.config import final_word
from .._core.errors import ArgumentError, Error, PeerError, Status, check
from .._core.library import library
from .gradients import Step, gradients_of

MIN_COMPRESS = 1024  # values, as by default
# GOSSAMER_ variables must not change the comparison.
_RING = {"transport": "inproc", "topology": "ring", "node": "off", "shortcuts": "off", "threads": "1", "log": "error"}
_RING.update(progress="polling", on_failure="fail", granularity="tensor", nonfinite="error", timeout="600")
_RING.update(min_compress=str(MIN_COMPRESS))
_EXPLODED = 1e4  # gradients in the residual


class CodecFigures(NamedTuple):
    """What `compare_codecs` has found of one codec. Errors are relative, in the L2 norm."""

    codec: str  # The spec.
    bytes: float  # A rank sends so many bytes in a call, on average.
    ratio: float  # An uncompressed ring sends so many times more bytes.
    error: float  # The error of a single call's mean.
    lasting_error: float  # The error of the sum of all calls' means, which error feedback lowers.
    residual: str  # "none", "bounded", "grows" or "explodes".
    residual_size: float  # The norm of the last residual, divided by that of a gradient.
    speed: float  # One core encodes and decodes so many GB of gradients in a second.
    failure: str = ""  # Why the codec has no further figures.


def _squares(arrays: Iterable[Any]) -> float:
    return sum(float((each.astype("float64") ** 2).sum()) for each in arrays)


def _over(part: float, whole: float) -> float:
    return math.sqrt(part / whole) if whole > 0 else 0


class _Ring(contextlib.ExitStack):
    def __init__(self, ranks: int, codec: str, like: Step) -> None:
        super().__init__()
        self._ranks, self._threads = range(ranks), self.enter_context(ThreadPoolExecutor(ranks))
        self.comms: dict[int, Comm] = {}
        self.callback(self._on_all, self._close)
        self._config = " ".join(final_word(key, value) for key, value in {**_RING, "codec": codec}.items())
        self._like, self._blobs, self._gate = like, [b""] * ranks, threading.Barrier(ranks, timeout=600)

    def connect(self) -> None:
        self._tensors = self._on_all(self._connect)

    def average(self, gradients: Sequence[Step]) -> None:
        def work(rank: int) -> None:
            for name, tensor in self._tensors[rank].items():
                tensor.allreduce(gradients[rank][name], "mean")

        self._on_all(work)

    def _connect(self, rank: int) -> Any:
        def allgather(mine: bytes) -> list[bytes]:
            self._blobs[rank] = mine
            self._gate.wait()
            everybodys = list(self._blobs)
            self._gate.wait()
            return everybodys

        self.comms[rank] = Comm(self._config, (rank, len(self._ranks), allgather))
        return self.comms[rank].tensors(self._like)

    def _close(self, rank: int) -> None:
        if rank in self.comms:
            self.comms[rank].close()

    def _on_all(self, work: Callable[[int], Any]) -> list[Any]:
        """Raises the error of a rank that has failed by itself."""
        futures = [self._threads.submit(work, rank) for rank in self._ranks]
        errors = [error for error in (each.exception() for each in futures) if error is not None]
        if errors:
            raise min(errors, key=lambda error: isinstance(error, PeerError))
        return [each.result() for each in futures]


def _speed(codec: str, step: Step) -> float:
    """Of the arrays that the codec takes. The first pass touches new memory."""
    size, fastest = ctypes.c_size_t(), 0.0
    for _ in range(2):
        seconds = done = 0.0
        for array in [each for each in step.values() if each.size >= MIN_COMPRESS]:
            dims, out = (ctypes.c_size_t * array.ndim)(*array.shape), array.copy()
            arrays, start = (array.ctypes.data, out.ctypes.data), time.thread_time()
            with contextlib.suppress(ArgumentError):
                check(library.goss_codec_apply(codec.encode(), *arrays, array.ndim, dims, 0, ctypes.byref(size)))
                seconds, done = seconds + time.thread_time() - start, done + array.nbytes
        fastest = max(fastest, done / seconds / 1e9 if seconds > 0 else 0)
    return fastest


def _verdict(residuals: Sequence[float]) -> str:
    """By the second half of the calls, in which a residual that only piles gradients up would double."""
    if max(residuals) == 0:
        return "none"
    middle = len(residuals) // 2
    growth = max(residuals[middle:]) / max(*residuals[:middle], 1e-30, 0)
    return "explodes" if growth > 4 or residuals[-1] > _EXPLODED else "grows" if growth > 1.3 else "bounded"


class Trial:
    """The calls of one codec."""

    def __init__(self, codec: str, steps: list[Step], ranks: int) -> None:
        self._codec, self._steps, self._ranks = codec, steps, ranks
        self._gradient_squares = _squares(each for step in steps for each in step.values()) / len(steps)
        self._missed = {name: 0 * each for name, each in steps[0].items()}
        self._exact = {name: 0 * each for name, each in steps[0].items()}
        self._missed_squares = self._exact_squares = 0.0
        self._residuals: list[float] = []

    def run(self, calls: int, show_call: Callable[[int], None]) -> CodecFigures:
        try:
            with _Ring(self._ranks, self._codec, self._steps[0]) as ring:
                ring.connect()
                before = sum(comm.stats().bytes_sent for comm in ring.comms.values())
                while len(self._residuals) < calls and max(self._residuals, default=0) <= _EXPLODED:
                    show_call(len(self._residuals))
                    self._call(ring)
                sent = sum(comm.stats().bytes_sent for comm in ring.comms.values()) - before
        except Error as error:
            explodes = error.status == Status.NUMERIC or "residual explode" in str(error)
            nothing = math.nan
            verdict = "explodes" if explodes else ""
            return CodecFigures(self._codec, nothing, nothing, nothing, nothing, verdict, nothing, nothing, str(error))
        return self._figures(sent / self._ranks / len(self._residuals))

    def _call(self, ring: _Ring) -> None:
        gradients = [gradients_of(self._steps, len(self._residuals), rank, self._ranks) for rank in range(self._ranks)]
        exact = {name: sum(each[name].astype("float64") for each in gradients) / self._ranks for name in self._exact}
        ring.average(gradients)
        for name, mean in exact.items():
            missed = gradients[0][name] - mean
            self._missed[name] += missed
            self._exact[name] += mean
            self._missed_squares += _squares([missed])
            self._exact_squares += _squares([mean])
        squares = sum(comm.stats().residual_norm ** 2 for comm in ring.comms.values()) / self._ranks
        self._residuals.append(_over(squares, self._gradient_squares))

    def _figures(self, sent: float) -> CodecFigures:
        dense = 2 * (1 - 1 / self._ranks) * sum(each.nbytes for each in self._steps[0].values())
        error = _over(self._missed_squares, self._exact_squares)
        lasting_error = _over(_squares(self._missed.values()), _squares(self._exact.values()))
        residual, speed = (_verdict(self._residuals), self._residuals[-1]), _speed(self._codec, self._steps[0])
        return CodecFigures(self._codec, sent, dense / sent, error, lasting_error, *residual, speed)
