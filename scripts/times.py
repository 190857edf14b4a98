"""Says where the time of building and testing goes, as Markdown tables. Needs a complete build/release.

python3 scripts/times.py folders        seconds of compiling for each folder, in the last build
python3 scripts/times.py headers        seconds that each header costs a unit, if no precompiled header has it
python3 scripts/times.py tests [ARG…]   runs the tests that ctest's arguments choose, one after the other
"""

from __future__ import annotations

import collections
import json
import os
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from units import BUILD, ROOT, all_units

ROWS = 20


def print_table(heads: list[str], rows: Iterable[tuple[Any, ...]]) -> None:
    """The rows with the most seconds, which stand in the second column."""
    print(f"| {' | '.join(heads)} |\n|---|{'---:|' * (len(heads) - 1)}")
    for row in sorted(rows, key=lambda row: -row[1])[:ROWS]:
        print(f"| {' | '.join(f'{cell:.1f}' if isinstance(cell, float) else str(cell) for cell in row)} |")


def timed(command: list[str], folder: str | Path, variables: dict[str, str]) -> tuple[float, float, int]:
    """The seconds by the clock, the processor's seconds and the exit status of a command."""
    begin = time.monotonic()
    quiet = subprocess.DEVNULL
    process = subprocess.Popen(command, cwd=folder, env=os.environ | variables, stdout=quiet, stderr=quiet)
    _, status, usage = os.wait4(process.pid, 0)
    return time.monotonic() - begin, usage.ru_utime + usage.ru_stime, os.waitstatus_to_exitcode(status)


def folders() -> None:
    lines = [line.split("\t") for line in (BUILD / ".ninja_log").read_text().splitlines()[1:]]
    last = {output: (int(end) - int(begin)) / 1000 for begin, end, _, output, _ in lines}
    seconds: dict[str, float] = collections.defaultdict(float)
    for unit in all_units():
        output = unit.command.partition(" -o ")[2].split()[0]
        parts = Path(os.path.commonpath([Path(source).parent for source in unit.sources]) or unit.sources[0]).parts
        seconds["/".join(parts[: 2 if parts[0] in ("tests", "examples") else 1])] += last.pop(output, 0.0)
    seconds["precompiled headers, CUDA, linking"] = sum(time for name, time in last.items() if (BUILD / name).exists())
    print_table(["folder", "s"], seconds.items())


def headers() -> None:
    users = collections.Counter(name for unit in all_units() for name in unit.files if name.endswith(".hpp"))
    parse = ["c++", "-std=c++20", "-I.", "-Iinclude", "-fsyntax-only", "-x", "c++"]
    rows = [(name, timed([*parse, name], ROOT, {})[1], count) for name, count in users.items() if count >= 8]
    print_table(["header", "s, with all that it includes", "units"], rows)


def tests(arguments: list[str]) -> None:
    listed = json.loads(subprocess.check_output(["ctest", "--show-only=json-v1", *arguments], cwd=BUILD))["tests"]
    rows = []
    for number, test in enumerate(listed, 1):
        given = {each["name"]: each["value"] for each in test["properties"]}
        variables = dict(text.split("=", 1) for text in given.get("ENVIRONMENT", []))
        rows.append((test["name"], *timed(test["command"], given["WORKING_DIRECTORY"], variables)))
        print(f"{number}/{len(listed)}", *rows[-1], file=sys.stderr)
    print_table(["test", "s", "processor's s", "exit status"], rows)


if __name__ == "__main__":
    if sys.argv[1:] == ["folders"]:
        folders()
    elif sys.argv[1:] == ["headers"]:
        headers()
    elif sys.argv[1:2] == ["tests"]:
        tests(sys.argv[2:])
    else:
        sys.exit(__doc__)
