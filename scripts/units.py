"""The units of the release build: what one run of the compiler reads. cmake/units.cmake makes them."""

from __future__ import annotations

import functools
import json
import re
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
BUILD = ROOT / "build/release"


class Unit(NamedTuple):
    path: Path
    command: str
    sources: list[str]  # relative to the repository's root
    files: set[str]  # the sources, and all headers of the project that the sources include, directly or not


@functools.cache
def included_by(path: Path) -> list[str]:
    """The files of the project that this file includes directly."""
    found = []
    for name in re.findall(r'^\s*#\s*include\s*["<](.*?)[">]', path.read_text(), re.M):
        places = [folder / name for folder in (path.parent, ROOT, ROOT / "include", path.parent.parent)]
        found += [str(place.resolve().relative_to(ROOT)) for place in places if place.is_file()][:1]
    return found


def with_headers(sources: list[str]) -> set[str]:
    files, waiting = set(), list(sources)
    while waiting:
        name = waiting.pop()
        if name not in files:
            files.add(name)
            waiting += included_by(ROOT / name)
    return files


def all_units() -> list[Unit]:
    """All units of C and C++, each once, in a fixed order."""
    units = {}
    for entry in json.loads((BUILD / "compile_commands.json").read_text()):
        path = Path(entry["file"])
        if path.suffix not in (".c", ".cpp"):
            continue
        sources = included_by(path) if path.is_relative_to(BUILD) else [str(path.relative_to(ROOT))]
        units[path] = Unit(path, entry["command"], sources, with_headers(sources))
    return [units[path] for path in sorted(units)]
