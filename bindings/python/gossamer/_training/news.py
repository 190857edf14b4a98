"""Lines about a training that only the adapters can write. They look like the library's."""

from __future__ import annotations

import os
import sys

from .._core.communicator import Comm
from .._core.groups import RANK_VARIABLES

_FEW_RANKS = 4


def _has_own_reader(comm: Comm) -> bool:
    """As in lib/bootstrap/speakers.hpp."""
    if any(name in os.environ for name in RANK_VARIABLES if name != "RANK") or os.environ.get("LOCAL_RANK", "0") != "0":
        return False
    return comm.size <= _FEW_RANKS or os.isatty(2)


def tell_of_checkpoint(comm: Comm, step: int, rank: int, host: str) -> None:
    """The training resumes with `step`, from the checkpoint that `rank` on `host` has loaded. A newcomer says nothing,
    since it gets the members' state."""
    speaks = comm.rank == 0 or (comm.rank > 0 and _has_own_reader(comm))
    if speaks and comm.config_value("log") != "error" and sys.stderr is not None:
        sys.stderr.write(
            f"gossamer[{comm.rank}] info: resumes at step {step}, from the checkpoint of rank {rank} (host {host})\n"
        )
