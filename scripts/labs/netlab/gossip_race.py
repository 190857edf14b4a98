"""Trains one surrogate by each rival in turn, with one rank on each emulated host. scripts/figures/measure.sh starts
it. The hosts share a machine's cores, so a step's computing is a sleep and a tiny model.

Rank 0 prints a line of JSON for each rival."""

from __future__ import annotations

import argparse
import contextlib
import json
import math
import os
import random
import time
from collections.abc import Iterator
from typing import Callable

import torch
import torch.distributed as dist
from slow_network import BATCH, error_of, make_data, make_model
from torch.nn.utils import parameters_to_vector, vector_to_parameters

import gossamer.torch

STEPS = 450
PERIOD = 30  # steps between two outer steps, and between two looks at the error
RIVALS = {
    "DDP": "",
    "int8 hook": "codec=int8",
    "outer steps": f"every={PERIOD} codec=int4",
    "outer steps, late=3": f"every={PERIOD} codec=int4 late=3",
    "gossip": "",
    "gossip, late=1": "late=1",
}


@contextlib.contextmanager
def exchanging(
    rival: str, model: torch.nn.Module, optimizer: torch.optim.Optimizer
) -> Iterator[tuple[torch.nn.Module, Callable[[], None]]]:
    """Yields the module to call, and what follows each step of the optimiser."""
    config = f"{RIVALS[rival]} timeout=120"
    if rival.startswith("gossip"):
        with gossamer.torch.Gossip(model, optimizer, config) as gossip:
            yield model, gossip.step
    elif rival.startswith("outer"):
        with gossamer.torch.Outer(model, config, optimizer=optimizer) as outer:
            yield model, outer.step
    elif rival == "DDP":
        yield torch.nn.parallel.DistributedDataParallel(model), lambda: None
    else:
        parallel = torch.nn.parallel.DistributedDataParallel(model)
        with gossamer.torch.State(model, config) as state:
            parallel.register_comm_hook(state, gossamer.torch.hook)
            yield parallel, lambda: None


def race(rival: str, sleeps: list[float]) -> dict[str, object]:
    inputs, targets = make_data(STEPS * BATCH, seed=10 + dist.get_rank(), noise=0.1)
    torch.manual_seed(0)
    model = make_model()
    optimizer = torch.optim.Adam(model.parameters(), lr=5e-3)
    scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, gamma=0.997)
    times, weights, exchange_seconds = [], [], 0.0
    with exchanging(rival, model, optimizer) as (module, after_step):
        dist.barrier()
        start = time.monotonic()
        for step, (x, y, sleep) in enumerate(zip(inputs.split(BATCH), targets.split(BATCH), sleeps), 1):
            time.sleep(sleep)
            optimizer.zero_grad()
            torch.nn.functional.mse_loss(module(x), y).backward()
            optimizer.step()
            scheduler.step()
            exchange_seconds -= time.monotonic()
            after_step()
            exchange_seconds += time.monotonic()
            if step % PERIOD == 0:
                times.append(time.monotonic() - start)
                weights.append(parameters_to_vector(model.parameters()).detach())
        dist.barrier()
    # The slowest rank's times count, and the error of the mean model.
    latest = torch.tensor([*times, times[-1] / (times[-1] - exchange_seconds)])
    means = torch.stack(weights) / dist.get_world_size()
    dist.all_reduce(latest, dist.ReduceOp.MAX)
    dist.all_reduce(means)
    validation, errors = make_data(2000, seed=2), []
    for mean in means:
        vector_to_parameters(mean, model.parameters())
        errors.append(error_of(model, *validation))
    *seconds, step_over_computing = latest.tolist()
    return {"rival": rival, "steps": STEPS, "seconds": seconds, "errors": errors, "slowdown": step_over_computing}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seconds", type=float, help="the mean sleep of a step")
    parser.add_argument("scatter", type=float, help="the standard deviation of a sleep's logarithm")
    options = parser.parse_args()
    torch.set_num_threads(1)
    os.environ.setdefault("GLOO_SOCKET_IFNAME", "eth0")
    dist.init_process_group("gloo")
    chance, mean_of_logarithm = random.Random(dist.get_rank()), math.log(options.seconds) - options.scatter**2 / 2
    sleeps = [chance.lognormvariate(mean_of_logarithm, options.scatter) for _ in range(STEPS)]
    for rival in RIVALS:
        result = race(rival, sleeps)
        if dist.get_rank() == 0:
            print(json.dumps(result), flush=True)
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
