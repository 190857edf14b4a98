"""Remembers the results of trainings, so that a comparison goes on where it was stopped."""

from __future__ import annotations

import argparse
import fcntl
import hashlib
import json
import sys
import time
from pathlib import Path
from typing import Any, Callable


class Record:
    """A folder with a file for each training. Several processes may share the folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        folder.mkdir(parents=True, exist_ok=True)

    @classmethod
    def from_command_line(cls, description: str | None) -> Record:
        parser = argparse.ArgumentParser(description=description)
        default = Path(__file__).resolve().parents[2] / "build/trainings"
        parser.add_argument("--record", type=Path, default=default, help="a folder for the results")
        return cls(parser.parse_args().record)

    def result(self, work: Callable[[], Any], *names: object) -> Any:
        """Calls `work`, unless a result with these names is known."""
        title = ", ".join(map(str, names))
        with (self._folder / hashlib.sha256(title.encode()).hexdigest()[:16]).open("a+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(0)
            if known := file.read():
                return json.loads(known)[1]
            start = time.monotonic()
            result = work()
            json.dump([title, result], file)
        print(f"{title}: {result}, in {time.monotonic() - start:.0f} s", file=sys.stderr, flush=True)
        return result
