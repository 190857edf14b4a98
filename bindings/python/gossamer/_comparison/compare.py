"""The call that compares codecs."""

from __future__ import annotations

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
from .gradients import steps_of
from .table import CodecTable
from .trial import MIN_COMPRESS, Trial


def _all_codecs() -> list[str]:
    built_in = itertools.takewhile(bool, map(library.goss_codec_name, itertools.count()))
    return [*(name.decode() for name in built_in), *own_codecs.registered]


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
    gradients: Any, codecs: Optional[Iterable[str]] = None, *, ranks: int = 8, calls: int = 16
) -> CodecTable:
    """Averages a model's gradients by each codec, on a ring of threads, and returns a `CodecTable` (docs/codecs.md).
    The call needs NumPy, and shows its progress on stderr.

    gradients: a module after `backward()`, a dict or a list of arrays, or one array. For several steps, pass a list of
    dicts or lists. The ranks take the steps in turn.
    codecs: their specs. None stands for all codecs with their defaults, also those of `register_codec`.
    ranks: the size of the ring. Each rank needs memory for about three copies of the gradients.
    calls: so many all-reduces show what error feedback does.
    """
    if not (isinstance(ranks, int) and 2 <= ranks <= 256):
        refuse(f"ranks is {ranks!r}: take 2 to 256. For more ranks, see the command gossamer simulate")
    if not (isinstance(calls, int) and calls >= 2):
        refuse(f"calls is {calls!r}: take 2 or more")
    specs = _all_codecs() if codecs is None else [codecs] if isinstance(codecs, str) else list(codecs)
    for spec in specs:
        _expect_known(spec)
    steps, progress, rows = steps_of(gradients), _Progress(), []
    if all(each.size < MIN_COMPRESS for each in steps[0].values()):
        refuse(f"no array has {MIN_COMPRESS} values, and smaller arrays travel uncompressed: join the arrays into one")
    for number, spec in enumerate(specs, 1):
        title = f"codec {number} of {len(specs)}, {spec}"
        rows.append(Trial(spec, steps, ranks).run(calls, lambda call: progress.show(f"{title}: call {call + 1}")))
    progress.show("")
    return CodecTable(rows, ranks)
