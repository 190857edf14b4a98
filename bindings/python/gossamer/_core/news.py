"""Lines about a training that only the adapters can write. They look like the library's."""

from __future__ import annotations

import contextlib
import os
import socket
import sys
import warnings
from typing import Optional

from .communicator import Comm
from .groups import RANK_VARIABLES

_FEW_RANKS = 4


def _has_own_reader(comm: Comm) -> bool:
    """As in lib/bootstrap/speakers.hpp."""
    if any(name in os.environ for name in RANK_VARIABLES if name != "RANK") or os.environ.get("LOCAL_RANK", "0") != "0":
        return False
    return comm.size <= _FEW_RANKS or os.isatty(2)


def _speaks(comm: Comm) -> bool:
    return comm.rank == 0 or _has_own_reader(comm)


def warn_for_job(comm: Comm, text: str, category: type[Warning] = UserWarning, stacklevel: int = 1) -> None:
    """Like `warnings.warn`, for what all ranks find alike. Where the ranks' output is joined, only rank 0 warns."""
    if _speaks(comm):
        warnings.warn(text, category, stacklevel + 1)


def write_line(line: str) -> None:
    """A line that cannot be written ends no job."""
    if sys.stderr is not None:
        with contextlib.suppress(OSError, ValueError):
            sys.stderr.write(line)


def tell_of_checkpoint(comm: Comm, step: Optional[int], rank: int, host: str) -> None:
    """The training resumes from the checkpoint that `rank` on `host` has loaded, with `step` if that is known. A
    newcomer says nothing, since it gets the members' state."""
    if comm.rank >= 0 and _speaks(comm) and comm.config_value("log") != "error":
        resumes = "resumes" if step is None else f"resumes at step {step},"
        write_line(f"gossamer[{comm.rank}] info: {resumes} from the checkpoint of rank {rank} (host {host})\n")


def tell_of_own_checkpoint(comm: Comm, step: Optional[int] = None) -> None:
    """The same where each rank has loaded a checkpoint."""
    tell_of_checkpoint(comm, step, comm.rank, socket.gethostname())
