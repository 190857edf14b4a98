"""Times the backend "gossamer" of torch.distributed beside Gloo, in turn: DDP's sums, and training steps of ResNet-50.

Rank 0 prints a line for each job: its name, and the medians of the slowest rank's milliseconds under both backends.
"""

from __future__ import annotations

import time
from collections.abc import Callable

import torch
import torch.distributed as dist
from ddp_steps import IMAGES, resnet50
from torch import nn

import gossamer.torch  # noqa: F401 (It registers the backend.)

WARM_UP = 3
Job = Callable[[], object]


def medians(prepare: Job, rivals: list[Job], turns: int) -> list[float]:
    seconds = torch.zeros(WARM_UP + turns, len(rivals))
    for turn in range(len(seconds)):
        for place, job in enumerate(rivals):
            prepare()
            dist.barrier()
            start = time.monotonic()
            job()
            seconds[turn, place] = time.monotonic() - start
    dist.all_reduce(seconds, dist.ReduceOp.MAX)
    return seconds[WARM_UP:].median(0).values.tolist()


def sums(groups: list[dist.ProcessGroup], mib: int) -> list[float]:
    bucket = torch.empty(mib << 18)

    def sum_in(group: dist.ProcessGroup) -> Job:
        return lambda: dist.all_reduce(bucket, group=group)

    return medians(bucket.uniform_, [*map(sum_in, groups)], 31)


def steps(groups: list[dist.ProcessGroup]) -> list[float]:
    images, labels = torch.randn(IMAGES), torch.randint(1000, IMAGES[:1])

    def step_in(group: dist.ProcessGroup) -> Job:
        model = resnet50(group=group)
        optimizer = torch.optim.SGD(model.parameters(), lr=1e-4)

        def step() -> None:
            optimizer.zero_grad()
            nn.functional.cross_entropy(model(images), labels).backward()
            optimizer.step()

        return step

    return medians(images.normal_, [*map(step_in, groups)], 11)


def main() -> None:
    torch.set_num_threads(1)
    dist.init_process_group("gossamer")
    groups = [dist.new_group(backend=name) for name in ("gloo", "gossamer")]
    jobs = {f"the sum of a bucket of {mib} MiB": sums(groups, mib) for mib in (1, 25)}
    jobs["a whole step of ResNet-50"] = steps(groups)
    if dist.get_rank() == 0:
        for name, seconds in jobs.items():
            print(name, *seconds, sep="\t")
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
