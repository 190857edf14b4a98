"""The call that compares codecs."""

from __future__ import annotations

import contextlib
import ctypes
import itertools
import sys
import time
from collections.abc import Iterable
from typing import Any, Optional

from .._core import own_codecs
from .._core.errors import c_text, check, refuse
from .._core.library import library
from .._core.news import write_line
from .comparison import Comparison
from .gradients import arrays_of, steps_of
from .table import CodecTable

_OF_THE_GUIDE = "identity", "bf16", "int8", "int4", "powersgd", "topk", "efsign"


def _all_codecs() -> list[str]:
    built_in = itertools.takewhile(bool, map(library.goss_codec_name, itertools.count()))
    return list(dict.fromkeys([*_OF_THE_GUIDE, *own_codecs.registered, *(name.decode() for name in built_in)]))


def _expect_known(codec: str) -> None:
    no_values, size = (ctypes.c_size_t * 2)(0, 0), ctypes.c_size_t()
    check(library.goss_codec_apply(c_text("a codec", codec, "int8"), None, None, 2, no_values, 0, ctypes.byref(size)))


class _Progress:
    """A terminal gets one line that changes. A log gets a line every ten seconds."""

    def __init__(self) -> None:
        self._is_terminal = sys.stderr is not None and sys.stderr.isatty()
        self._last = time.monotonic()

    def show(self, words: str) -> None:
        if self._is_terminal:
            print(f"\r\x1b[K{words}", end="", file=sys.stderr, flush=True)
        elif words and time.monotonic() - self._last > 10:
            self._last = time.monotonic()
            write_line(f"gossamer: {words}\n")


def compare_codecs(
    gradients: Any,
    codecs: Optional[Iterable[str]] = None,
    *,
    ranks: int = 8,
    calls: int = 16,
    sample: Optional[int] = None,
) -> CodecTable:
    """Averages a model's gradients by each codec, on a ring of threads, and returns a `CodecTable`
    (docs/codecs.md). The call shows its progress on stderr.

    gradients: a function that returns the gradient of a fresh batch, and that is called `ranks` x `calls` times. A
    gradient is a module after `backward()`, a dict or a list of arrays, or one array. You may also pass one gradient,
    or a list or an iterator of gradients. The table then says what it leaves out.
    codecs: their specs. None stands for all codecs with their defaults, also those of `register_codec`.
    ranks: the size of the ring.
    calls: the number of all-reduces, which shows the effect of error feedback.
    sample: the number of values compared in each gradient. None stands for about a million on eight ranks. Time and
    memory grow with this number, up to the model's size.
    """
    if not (isinstance(ranks, int) and 2 <= ranks <= 256):
        refuse(f"ranks is {ranks!r}: take 2 to 256. For more ranks, see the command gossamer simulate")
    if not (isinstance(calls, int) and 2 <= calls < 2**31):
        refuse(f"calls is {calls!r}: take 2 or more")
    if not (sample is None or (isinstance(sample, int) and 0 < sample < 2**64)):
        refuse(f"sample is {sample!r}: take a number of values, such as 10_000_000")
    specs = _all_codecs() if codecs is None else [codecs] if isinstance(codecs, str) else list(codecs)
    for spec in specs:
        _expect_known(spec)
    steps, progress, rows = steps_of(gradients, ranks * calls), _Progress(), []
    with contextlib.closing(Comparison(ranks, calls, steps.most, sample or 0)) as comparison:
        numbers = itertools.count(1)
        for step in steps.each:
            progress.show(f"gradient {next(numbers)} of {steps.most}")
            comparison.add(list(arrays_of(step)))
            del step  # A whole gradient would otherwise stay while the next one is made, also under enumerate().
        for number, spec in enumerate(specs, 1):
            title = f"codec {number} of {len(specs)}, {spec}"
            rows.append(comparison.run(spec, lambda call: progress.show(f"{title}: call {call + 1}")))
    progress.show("")
    table = CodecTable(rows, ranks, notes=filter(None, [steps.note, *comparison.notes]))
    if codecs is None:
        table.sort(key=lambda row: (row.codec not in _OF_THE_GUIDE, row.codec not in table.own))
    return table
