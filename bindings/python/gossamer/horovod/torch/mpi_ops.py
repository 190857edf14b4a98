"""Horovod has its collectives in a module of this name, and scripts import them from there."""

from __future__ import annotations

from typing import NoReturn

from .._job import *  # noqa: F403
from .._missing import lacks
from .._torch_collectives import *  # noqa: F403


def __getattr__(name: str) -> NoReturn:
    lacks(__name__, name)
