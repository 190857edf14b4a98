"""Ranks for tests: threads of this process, or processes."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Sequence
from typing import Callable

import launch
from rank_threads import run_on_threads

import gossamer

HANG_SECONDS = 180


def run_threads(
    size: int, body: Callable[[gossamer.Comm], object], config: str = "", transport: str = "inproc"
) -> list[object]:
    """Runs body(comm) on `size` threads, each a rank, and returns what they return. Raises their first error."""

    def run(group: tuple) -> object:
        with gossamer.Comm(f"transport={transport} min_compress=0 {config}", group) as comm:
            return body(comm)

    return run_on_threads(size, run, HANG_SECONDS)


def own_modules() -> dict[str, str]:
    """The variable with which another Python finds the modules that this one finds."""
    return {"PYTHONPATH": os.pathsep.join(sys.path)}


def run_processes(
    size: int, program: str, arguments: Sequence[str] = (), seconds: float = HANG_SECONDS
) -> list[subprocess.CompletedProcess[str]]:
    """Runs a Python program as `size` ranks that meet by the environment."""
    commands = [[sys.executable, "-c", program, *arguments]] * size
    return launch.run(commands, seconds, own_modules(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
