"""outer_exchange.py WEIGHTS WAY [CONFIG]: one rank of scripts/figures/outer_exchange.sh.

WAY is Outer, Group or DiLoCo. The model has the matrices of a transformer of the width 1024. Rank 0 prints three cells
of a table, each for the worst rank: the median seconds of an exchange, the peak of the further bytes for a weight, and
the bytes for a weight that `torch.save` of the state adds to that peak.
"""

from __future__ import annotations

import itertools
import os
import re
import statistics
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist

import gossamer.torch

WIDTH = 1024
LAYER = [(3 * WIDTH, WIDTH), (WIDTH, WIDTH), (4 * WIDTH, WIDTH), (WIDTH, 4 * WIDTH)]
EXCHANGES = 4  # The first exchange is not timed.


class DiLoCo:
    """Outer steps as PyTorch's own parts make them: Gloo, no compression, and Nesterov's momentum."""

    def __init__(self, model: torch.nn.Module) -> None:
        self.own = [each.detach() for each in model.parameters()]
        self.common = [each.clone() for each in self.own]
        self.optimizer = torch.optim.SGD(self.common, lr=0.7, momentum=0.9, nesterov=True)
        for each in self.common:
            each.grad = torch.zeros_like(each)

    def step(self) -> None:
        pairs = list(zip(self.common, self.own))
        moves = (torch.sub(common, own, out=common.grad).div_(dist.get_world_size()) for common, own in pairs)
        for request in [dist.all_reduce(each, async_op=True) for each in moves]:
            request.wait()
        self.optimizer.step()
        for common, own in pairs:
            own.copy_(common)

    def state_dict(self) -> Any:
        return self.common, self.optimizer.state_dict()


def model_of(weights: float) -> torch.nn.Module:
    model = torch.nn.ParameterList()
    for rows, columns in itertools.cycle(LAYER):
        if weights < columns:
            break
        model.append(torch.full((min(rows, int(weights) // columns), columns), 0.02))
        weights -= model[-1].numel()
    return model


def resident_bytes(field: str) -> int:
    return 1024 * int(re.findall(rf"{field}:\s*(\d+)", Path("/proc/self/status").read_text())[0])


def exchanges_of(together: Any) -> Iterator[object]:
    """An exchange follows each item."""
    if isinstance(together, gossamer.torch.Group):
        yield from together.steps(sys.maxsize >> 8)
    while True:
        yield None
        together.step()


def measure(weights: float, way: str, config: str) -> list[float]:
    model = model_of(weights)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.001)
    noise = torch.randn(4 * WIDTH * WIDTH, generator=torch.Generator().manual_seed(dist.get_rank()))
    for each in model.parameters():
        each.grad = noise[: each.numel()].view(each.shape)
    optimizer.step()
    for each in model.parameters():
        dist.broadcast(each.detach(), 0)
    before = resident_bytes("VmRSS")
    together: Any = {
        "Outer": lambda: gossamer.torch.Outer(model, config, optimizer=optimizer),
        "Group": lambda: gossamer.torch.Group(model, optimizer, config),
        "DiLoCo": lambda: DiLoCo(model),
    }[way]()
    exchanges, seconds = exchanges_of(together), []
    next(exchanges)
    for _ in range(EXCHANGES):
        optimizer.step()
        dist.barrier()
        start = time.monotonic()
        next(exchanges)
        seconds.append(time.monotonic() - start)
    peak = resident_bytes("VmHWM")
    sums = [torch.zeros(()) for _ in range(dist.get_world_size())]
    dist.all_gather(sums, torch.stack([each.detach().sum() for each in model.parameters()]).sum())
    assert all(each == sums[0] for each in sums), f"the ranks have different models: {sums}"
    if dist.get_rank() == 0:
        torch.save(together.state_dict(), os.devnull)
    return [statistics.median(seconds[1:]), (peak - before) / weights, (resident_bytes("VmHWM") - peak) / weights]


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    dist.init_process_group("gloo")
    figures = torch.tensor(measure(float(sys.argv[1]), sys.argv[2], " ".join(["every=1 codec=int4", *sys.argv[3:]])))
    dist.all_reduce(figures, dist.ReduceOp.MAX)
    if dist.get_rank() == 0:
        print("{:.2f} | {:.1f} | {:.1f} |".format(*figures.tolist()))


if __name__ == "__main__":
    main()
