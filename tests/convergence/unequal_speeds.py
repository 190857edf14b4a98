"""Four ranks of the speeds 1, 1, 1/2 and 1/5 train a surrogate under Outer, first without period= and then with it.

A sleep gives each step its length. Prints the seconds, the error, and each rank's share of the time in its steps.
"""

from __future__ import annotations

import sys
import time
from pathlib import Path

import numpy
import torch
from ranks.small_tasks import LikeData

import gossamer.torch

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
import launch

SPEEDS = 1, 1, 1 / 2, 1 / 5
STEP_SECONDS = 0.02  # of the fastest ranks
EVERY = 30


def train(rank: int, config: str, steps: int) -> None:
    torch.manual_seed(1)
    task = LikeData(1)
    task.steps = steps
    first = task.first_weights()
    model = torch.nn.ParameterList(each[None].detach() for each in first.values())
    weights = dict(zip(first, model, strict=True))
    optimiser = torch.optim.Adam(model.parameters())
    random = torch.Generator().manual_seed(rank)
    with gossamer.torch.Outer(model, f"every={EVERY} codec=int4 node=off {config}") as outer:
        busy, start = 0.0, time.monotonic()
        while outer.steps < steps:
            begin = time.monotonic()
            optimiser.param_groups[0]["lr"] = task.rate * task.schedule(outer.steps)
            optimiser.zero_grad()
            task.loss(weights, task.batch(random)).backward()
            optimiser.step()
            time.sleep(max(begin + STEP_SECONDS / SPEEDS[rank] - time.monotonic(), 0))
            busy += time.monotonic() - begin
            outer.step()
        outer.flush()
        seconds = time.monotonic() - start
        shares = outer.comm.allreduce(numpy.eye(len(SPEEDS))[rank] * busy / seconds, codec="identity")
    if rank == 0:
        with torch.no_grad():
            error = task.error(weights)
        busy_ranks = ", ".join(f"{each:.0%}" for each in shares)
        print(f"{config or 'period=none'}: {steps} steps, {seconds:.1f} s, error {error:.3f}, busy {busy_ranks}")


def main() -> None:
    torch.set_num_threads(1)
    torch.optim.Adam([torch.zeros(1)])  # imports for seconds, which the ranks then need not
    for config, steps in ("", 720), (f"period={EVERY * STEP_SECONDS:g}", 1620):
        if not launch.run_forks(len(SPEEDS), train, config, steps):
            sys.exit("a rank has failed")


if __name__ == "__main__":
    main()
