"""The result of a comparison, as a table and as a picture."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Any, Optional

from .trial import CodecFigures

_HEAD = "codec", "bytes", "ratio", "error", "lasting error", "residual", "GB/s"
_LEAST_ERROR = 1e-5  # Smaller errors are drawn at this height.


def _cells(row: CodecFigures) -> tuple[str, ...]:
    if row.failure:
        return row.codec, "", "", "", "", row.residual, ""
    size = "" if row.residual == "none" else f", {row.residual_size:.2g}"
    errors = f"{row.error:.2g}", f"{row.lasting_error:.2g}"
    return row.codec, f"{row.bytes:,.0f}", f"{row.ratio:.1f}", *errors, row.residual + size, f"{row.speed:.2g}"


def _figure(rows: list[CodecFigures], ranks: int) -> Optional[Any]:
    try:
        from matplotlib.figure import Figure
    except ImportError:
        return None
    figure = Figure(figsize=(11, 7), layout="constrained")
    axes = figure.subplots()
    axes.set(xscale="log", yscale="log", xlabel=f"bytes that a rank sends in a call, on a ring of {ranks}")
    axes.set(ylabel="lasting error: of the sum of all calls")
    points = [(each.bytes, max(each.lasting_error, _LEAST_ERROR)) for each in rows]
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
    """A list of `CodecFigures`, with the codec that sends most at the top. Printing the list shows a table.

    Attributes:
        figure: A figure of matplotlib with the error over the bytes, or None if matplotlib is not installed.
    """

    def __init__(self, rows: Iterable[CodecFigures] = (), ranks: int = 0) -> None:
        super().__init__(sorted(rows, key=lambda row: math.inf if row.failure else -row.bytes))
        drawn = [each for each in self if not each.failure]
        self.figure = _figure(drawn, ranks) if drawn else None

    def __repr__(self) -> str:
        table = [_HEAD, *map(_cells, self)]
        widths = [max(map(len, column)) for column in zip(*table)]
        formats = [f"{side}{width}" for side, width in zip("<>>>><>", widths)]
        lines = ["  ".join(map(format, row, formats)).rstrip() for row in table]
        return "\n".join([*lines, *(f"{each.codec} has failed: {each.failure}" for each in self if each.failure)])
