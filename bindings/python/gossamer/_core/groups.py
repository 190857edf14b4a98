"""How the ranks of a new communicator find each other."""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import sys
from collections.abc import Iterator
from typing import Any, Callable, Optional, Tuple, Union

from .config import says
from .errors import refuse
from .library import AllGather, Bootstrap
from .mpi import allgather_by_mpi
from .process_groups import Blobs

#: An mpi4py communicator, a torch process group, or (rank, size, allgather): `allgather(blob)` returns the blobs of all
#: ranks, in their order. None: the ranks meet by the process group that torch.distributed has of all ranks, if the
#: program has made it, otherwise by the environment that torchrun, mpirun or srun sets.
Group = Union[None, Any, Tuple[int, int, Callable[[bytes], "list[bytes]"]]]

_MEETING = "bootstrap", "port", "job"  # These keys say how the ranks meet.
#: The group of a process that has no other ranks.
ALONE = 0, 1, lambda blob: [blob]
#: Launchers give a process its rank in these environment variables.
RANK_VARIABLES = "RANK", "OMPI_COMM_WORLD_RANK", "PMI_RANK", "PMIX_RANK", "SLURM_PROCID"


def or_alone(group: Group, config: str, *, may_join: bool = False) -> Group:
    """ALONE in place of None if nothing tells of other ranks, as under a plain `python train.py`.

    may_join: whether a process without a rank would look for a living group.
    """
    variables = [*RANK_VARIABLES, "WORLD_SIZE", *(["MASTER_ADDR", "SLURM_JOB_ID"] if may_join else [])]
    is_told = any(each in os.environ for each in variables) or any(says(config, key) for key in (*_MEETING, "meet"))
    return ALONE if group is None and not is_told and of_all_ranks(config) is None else group


def _members(group: Any) -> tuple[int, int, Callable[[bytes], list[bytes]]]:
    if isinstance(group, tuple) and len(group) == 3 and callable(group[2]):
        return group
    if hasattr(group, "Get_rank") and hasattr(group, "Allgather"):
        return group.Get_rank(), group.Get_size(), functools.partial(allgather_by_mpi, group)
    dist = sys.modules.get("torch.distributed")
    if dist is not None and isinstance(group, dist.ProcessGroup):
        return dist.get_rank(group), dist.get_world_size(group), Blobs(group).allgather_alike
    refuse(
        f"group is {type(group).__name__}: pass an mpi4py communicator, a torch process group, or "
        "(rank, size, allgather)"
    )


def of_all_ranks(config: str) -> Any:
    """PyTorch's process group of all ranks. None if there is none, or the configuration says how the ranks meet."""
    dist = sys.modules.get("torch.distributed")
    if dist is None or not dist.is_available() or not dist.is_initialized():
        return None
    return None if any(says(config, key) for key in _MEETING) else dist.group.WORLD


def with_timeout(config: str, group: Any) -> str:
    """The configuration, with the timeout of a process group of PyTorch's if it names none."""
    if says(config, "timeout"):
        return config
    for backend in _backends(group):
        options: Any = getattr(getattr(backend, "wrapped_pg", backend), "options", None)
        if hasattr(options, "_timeout"):
            return f"{config} timeout={min(options._timeout.total_seconds(), 1e6)}"
    return config


def _backends(group: Any) -> Iterator[Any]:
    if not hasattr(group, "_get_backend"):  # in PyTorch 1.13 a group is its only backend
        yield group
        return
    for device in ("cpu", "cuda"):
        with contextlib.suppress(RuntimeError):
            yield group._get_backend(sys.modules["torch"].device(device))


class Rendezvous:
    """A goss_bootstrap over a group. It must live until goss_comm_create has returned."""

    def __init__(self, group: Any) -> None:
        rank, size, allgather = _members(group)
        self.error: Optional[BaseException] = None  # what `allgather` has raised

        def gather(_context: int, mine: int, everything: int, count: int) -> int:
            try:
                blobs = allgather(ctypes.string_at(mine, count))
                if [len(blob) for blob in blobs] != [count] * size:
                    refuse(f"allgather must return {size} blobs of {count} bytes, like the one that it gets")
                ctypes.memmove(everything, b"".join(blobs), count * size)
            except BaseException as error:  # no exception passes through C
                self.error = error
                return 1
            return 0

        self.structure = Bootstrap(rank, size, AllGather(gather), None)
