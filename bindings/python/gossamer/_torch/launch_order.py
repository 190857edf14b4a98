"""Under inside=nccl a rank has two communicators of NCCL: PyTorch's and the library's. All ranks must launch their
collectives on these in one order, or NCCL may hang."""

from __future__ import annotations

from typing import Optional

import torch
import torch.distributed as dist

from .._core.communicator import Comm

_WATCHED_PASSES = 3  # DistributedDataParallel makes its final buckets in the second backward pass.


def _collectives_so_far() -> Optional[int]:
    """Of all process groups. None if this version of PyTorch does not count them."""
    try:
        groups = [each for each in dist.distributed_c10d._world.pg_map if "cuda" in dist.get_backend_config(each)]
        return sum(each._get_backend(torch.device("cuda"))._get_sequence_number_for_group() for each in groups)
    except (AttributeError, RuntimeError):
        return None


def sums_by_nccl(comm: Comm) -> bool:
    return "inside=nccl" in comm.config_value("topology")


class LaunchOrder:
    """The library launches on its own thread, at any time until its call has ended. So the backward pass waits for the
    library's calls before PyTorch launches again. That is after the last bucket, unless the model makes collectives
    between the buckets, as SyncBatchNorm does."""

    def __init__(self) -> None:
        self._passes = 0
        self._at_last_bucket: Optional[int] = None  # of this pass
        self._launches_between = False

    def must_wait_for(self, bucket: dist.GradBucket) -> bool:
        launched = _collectives_so_far()
        self._launches_between |= launched is None or self._at_last_bucket not in (None, launched)
        self._at_last_bucket = None if bucket.is_last() else launched
        self._passes += bucket.is_last()
        return bucket.is_last() or self._launches_between or self._passes < _WATCHED_PASSES
