"""Libraries that both a conda environment and the system have, such as libstdc++.

A process has one library of each name. The environment's Python prefers the environment's libraries, but the RUNPATH of
libgossamer hides that preference. So the system's older libstdc++ would take the name, and SciPy could not be imported.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import re
import struct
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Optional

_CPP = "libstdc++.so.6"
_SHT_DYNAMIC, _DT_NEEDED, _DT_RPATH, _DT_RUNPATH = 6, 1, 15, 29  # See elf(5).


def load_newer_dependencies(library: str) -> None:
    """Loads the environment's copies of what `library` needs, where these are newer than those that it would get."""
    if not Path(sys.base_prefix, "conda-meta").is_dir():
        return
    with contextlib.suppress(OSError, ValueError, struct.error):  # The loader says what is wrong with the library.
        path = Path(library) if "/" in library else _find(library)
        if path is None:
            return
        names, folders = _needs_of(path)
        own = Path(sys.base_prefix, "lib")
        if _version(own / _CPP) < _version(_find(_CPP, folders)):  # The other libraries would bring the older one.
            return
        for name in names:
            if _version(own / name) > _version(_find(name, folders)) and not _is_loaded(name):
                ctypes.CDLL(str(own / name))


def _needs_of(library: Path) -> tuple[list[str], list[str]]:
    """The names of the libraries that a 64-bit library needs, and the folders in which it looks for them."""
    data = library.read_bytes()
    table, entry_bytes, count = struct.unpack_from("=Q10xHH", data, 40)
    sections = [struct.unpack_from("=4xI16xQQI", data, table + i * entry_bytes) for i in range(count)]
    texts: dict[int, list[str]] = {_DT_NEEDED: [], _DT_RPATH: [], _DT_RUNPATH: []}
    for kind, start, size, link in sections:
        for tag, value in struct.iter_unpack("=qQ", data[start : start + size] if kind == _SHT_DYNAMIC else b""):
            if tag in texts:
                first = sections[link][1] + value
                texts[tag].append(os.fsdecode(data[first : data.index(0, first)]))
    folders = ":".join(texts[_DT_RUNPATH] or texts[_DT_RPATH]).replace("$ORIGIN", str(library.parent))
    return texts[_DT_NEEDED], folders.split(":")


def _find(name: str, runpath: Sequence[str] = ()) -> Optional[Path]:
    """Looks where ld.so(8) does."""
    folders = [*os.environ.get("LD_LIBRARY_PATH", "").split(":"), *runpath]
    paths = [Path(folder, name) for folder in folders if folder]
    with contextlib.suppress(OSError):
        cached = os.fsdecode(Path("/etc/ld.so.cache").read_bytes()).split("\0")
        paths += [Path(each) for each in cached if each.endswith(f"/{name}")]
    return next(filter(os.path.exists, paths), None)


def _version(library: Optional[Path]) -> list[int]:
    """The name libstdc++.so.6 is a link to a file such as libstdc++.so.6.0.30. Empty if there is no such library."""
    if library is None or not library.exists():
        return []
    return [int(each) for each in re.findall(r"\d+", library.resolve().name.partition(".so")[2])]


def _is_loaded(name: str) -> bool:
    try:
        ctypes.CDLL(name, os.RTLD_NOLOAD)
    except OSError:
        return False
    return True
