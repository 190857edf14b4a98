"""The result of a comparison, as a table and as a picture."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Any, Optional

from .._core import own_codecs
from .comparison import CodecFigures

_HEAD = "codec", "bytes", "ratio", "error", "lasting error", "residual", "GB/s", ""
_LEAST_ERROR = 1e-5  # Smaller errors are drawn at this height.


def _cells(row: CodecFigures) -> tuple[str, ...]:
    if row.failure:
        return row.codec, "", "", "", "", row.residual, ""
    sent = ("-", "-") if math.isnan(row.bytes) else (f"{row.bytes:,.0f}", f"{row.ratio:.1f}")
    size = "" if row.residual == "none" else f", {row.residual_size:.2g}"
    return row.codec, *sent, f"{row.error:.2g}", f"{row.lasting_error:.2g}", row.residual + size, f"{row.speed:.2g}"


def _front_of(rows: list[CodecFigures]) -> list[CodecFigures]:
    """The Pareto front of the bytes and the lasting error, from the fewest bytes on."""
    front: list[CodecFigures] = []
    for row in sorted(rows, key=lambda row: (row.bytes, row.lasting_error)):
        if row.residual != "explodes" and (not front or row.lasting_error < front[-1].lasting_error):
            front.append(row)
    return front


def _point_of(row: CodecFigures) -> tuple[float, float]:
    return row.bytes, max(row.lasting_error, _LEAST_ERROR)


def _figure(rows: list[CodecFigures], ranks: int, own: list[str]) -> Optional[Any]:
    try:
        from matplotlib.figure import Figure
    except ImportError:
        return None
    figure = Figure(figsize=(11, 7), layout="constrained")
    axes = figure.subplots()
    axes.set(xscale="log", yscale="log", xlabel=f"bytes that a rank sends in a call, on a ring of {ranks}")
    axes.set(ylabel="lasting error: of the sum of all calls")
    points = list(map(_point_of, rows))
    if front := _front_of(rows):
        axes.plot(*zip(*map(_point_of, front)), color="tab:green", zorder=0.5, label="best front")
    if yours := [_point_of(row) for row in rows if row.codec in own]:
        axes.scatter(*zip(*yours), s=350, marker="*", facecolors="none", edgecolors="black", label="your codec")
    for verdict, colour in {"none": "grey", "bounded": "tab:blue", "grows": "tab:orange", "explodes": "red"}.items():
        if some := [point for point, row in zip(points, rows) if row.residual == verdict]:
            axes.scatter(*zip(*some), color=colour, label=f"residual: {verdict}")
    axes.legend(loc="lower left")
    sizes, errors = zip(*points)
    axes.set(xlim=(min(sizes) / 1.5, 2 * max(sizes)), ylim=(min(errors) / 3, 3 * max(errors)))
    figure.draw_without_rendering()
    taken: list[Any] = []
    for point, row in zip(points, rows):
        line = {"arrowstyle": "-", "color": "lightgrey", "relpos": (0, 0.5)}
        label = axes.annotate(row.codec, point, (6, 0), textcoords="offset points", va="center", parse_math=False)
        for step in range(1, 40):  # The label moves up and down in turn, until it covers no other label.
            if not label.get_window_extent().count_overlaps(taken):
                break
            label.set_position((12, 6 * step * (-1) ** step))
        taken.append(label.get_window_extent())
        axes.annotate("", point, label.get_position(), textcoords="offset points", arrowprops=line, zorder=0)
    return figure


class CodecTable(list[CodecFigures]):
    """A list of `CodecFigures`, with the codec that sends most at the top. In a table of all codecs, the seven of the
    guide come first, and then your own. Printing the list shows the table and its notes.

    Attributes:
        front: The codecs on the Pareto front: no other codec has both fewer bytes and a smaller lasting error.
        own: The codecs that come from `register_codec`.
        notes: Sentences on how the figures were found, and what they leave out.
        figure: A figure of matplotlib with the error over the bytes, or None if matplotlib is not installed.
    """

    def __init__(self, rows: Iterable[CodecFigures] = (), ranks: int = 0, *, notes: Iterable[str] = ()) -> None:
        super().__init__(sorted(rows, key=lambda row: math.inf if math.isnan(row.bytes) else -row.bytes))
        drawn = [each for each in self if not math.isnan(each.bytes)]
        self.front = [row.codec for row in _front_of(drawn)]
        self.own = [row.codec for row in self if row.codec.partition(":")[0] in own_codecs.registered]
        self.notes = list(notes)
        self.figure = _figure(drawn, ranks, self.own) if drawn else None

    def _marks(self, row: CodecFigures) -> str:
        return ", ".join(mark for mark, codecs in (("front", self.front), ("yours", self.own)) if row.codec in codecs)

    def __repr__(self) -> str:
        table = [_HEAD, *((*_cells(row), self._marks(row)) for row in self)]
        widths = [max(map(len, column)) for column in zip(*table)]
        formats = [f"{side}{width or 1}" for side, width in zip("<>>>><><", widths)]
        lines = ["  ".join(map(format, row, formats)).rstrip() for row in table]
        failures = (f"{each.codec} has failed: {each.failure}" for each in self if each.failure)
        return "\n".join([*lines, *failures, *self.notes])
