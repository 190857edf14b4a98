"""Draws the files of trace=FILE, one per rank: when each rank computes, waits for the last one, and exchanges data.

python3 scripts/figures/trace_picture.py FILE.*.json --calls 60:63 > picture.svg
"""

import argparse
import collections
import json
import pathlib
import statistics
import sys
from typing import NamedTuple

WIDTH, LEFT, TOP, ROW, BAR = 900, 66, 40, 42, 32
COMPUTES, WAITS, EXCHANGES = "#d5d9de", "#f0a35e", "#7fb2e0"


class Call(NamedTuple):
    """Times in milliseconds."""

    start: float
    end: float
    lane: int  # calls at the same time have lanes of their own


Key = tuple[str, int]  # a call's name, and how many of that name came before: the same on all ranks
Calls = dict[Key, Call]


def read(path: pathlib.Path) -> tuple[int, Calls]:
    """The rank and its calls. A program that did not end has left the last line incomplete."""
    lines = [line.rstrip(",") for line in path.read_text().splitlines()]
    events = [json.loads(line) for line in lines if line.startswith("{") and line.endswith("}}")]
    if not events:
        sys.exit(f"{path} has no calls")
    calls: Calls = {}
    seen: collections.Counter[str] = collections.Counter()
    for event in sorted(events, key=lambda event: event["ts"]):
        start, name = event["ts"] / 1000, event["name"]
        calls[name, seen[name]] = Call(start, start + event["dur"] / 1000, event["tid"])
        seen[name] += 1
    return events[0]["pid"], calls


def on_one_clock(ranks: dict[int, Calls], keys: list[Key]) -> dict[int, Calls]:
    """Each rank counts from its own start, but all leave an all-reduce at nearly the same time."""
    first = next(iter(ranks.values()))
    aligned = {}
    for rank, calls in ranks.items():
        shift = statistics.median(first[key].end - calls[key].end for key in keys)
        aligned[rank] = {key: Call(calls[key].start + shift, calls[key].end + shift, calls[key].lane) for key in keys}
    return aligned


class Picture:
    """From the end of the first call, which is not drawn, or from the next one's start, if that is earlier."""

    def __init__(self, ranks: dict[int, Calls]) -> None:
        starts = [list(calls.values())[:2] for calls in ranks.values()]
        self.begin = min(min(first.end, second.start) for first, second in starts)
        self.end = max(call.end for calls in ranks.values() for call in calls.values())
        self.lanes = 1 + max(call.lane for calls in ranks.values() for call in calls.values())
        self.waited: dict[int, float] = dict.fromkeys(ranks, 0.0)  # by the rank that came last
        self.parts: list[str] = []
        for row, rank in enumerate(ranks):
            self.parts.append(f'<text x="6" y="{TOP + row * ROW + 20}">rank {rank}</text>')
            self._draw(ranks, rank, TOP + row * ROW)
        bottom = TOP + len(ranks) * ROW + 6
        step = 10 ** (len(str(int(self.end - self.begin))) - 1)
        for time in range(0, int(self.end - self.begin) + 1, step):
            self.parts.append(f'<text x="{self._x(self.begin + time):.1f}" y="{bottom}">{time} ms</text>')
        latest = max(self.waited, key=self.waited.__getitem__)
        share = 100 * self.waited[latest] / (len(ranks) - 1) / (self.end - self.begin)
        title = f"For {share:.0f} % of the time the others wait for rank {latest}"
        if self.lanes > 1:  # whoever waits in one call may be in others, or compute
            title = f"Up to {self.lanes} calls at once"
        frame = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + 10}" font-family="sans-serif" '
        frame += 'font-size="12"><rect width="100%" height="100%" fill="white"/>'
        heading = f'<text x="{LEFT}" y="24" font-size="15">{title}</text>'
        self.text = "\n".join([frame, heading, *self.parts, "</svg>\n"])

    def _draw(self, ranks: dict[int, Calls], rank: int, top: int) -> None:
        free = self.begin
        for key, call in list(ranks[rank].items())[1:]:
            latest = max(ranks, key=lambda other: ranks[other][key].start)
            complete = ranks[latest][key].start
            lane, height = top + call.lane * BAR / self.lanes, BAR / self.lanes
            self._bar(free, call.start, top, BAR, COMPUTES, "computes")
            self._bar(call.start, complete, lane, height, WAITS, f"waits for rank {latest}")
            self._bar(complete, call.end, lane, height, EXCHANGES, key[0].partition(" ")[0])
            self.waited[latest] += complete - call.start
            free = max(free, call.end)

    def _x(self, time: float) -> float:
        return LEFT + (time - self.begin) * (WIDTH - LEFT - 10) / (self.end - self.begin)

    def _bar(self, start: float, end: float, top: float, height: float, colour: str, words: str) -> None:
        left, width = self._x(start), self._x(end) - self._x(start)
        if width <= 0:
            return
        size = f'width="{width:.1f}" height="{height:.1f}"'
        self.parts.append(f'<rect x="{left:.1f}" y="{top:.1f}" {size} fill="{colour}"/>')
        if width > 7.5 * len(words) and height > 12:
            middle = f'x="{left + width / 2:.1f}" y="{top + height / 2 + 4:.1f}"'
            self.parts.append(f'<text {middle} text-anchor="middle">{words}</text>')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("files", nargs="+", type=pathlib.Path, metavar="FILE")
    parser.add_argument("--calls", default=":", help="which of the calls, as a slice of Python: 60:63")
    arguments = parser.parse_args()
    ranks = dict(sorted(read(path) for path in arguments.files))
    keys = [key for key in next(iter(ranks.values())) if all(key in calls for calls in ranks.values())]
    begin, end = (int(number) if number else None for number in arguments.calls.split(":"))
    if len(ranks) < 2 or len(keys[begin:end]) < 2:
        sys.exit("needs two ranks with two calls that both have made")
    sys.stdout.write(Picture(on_one_clock(ranks, keys[begin:end])).text)


if __name__ == "__main__":
    main()
