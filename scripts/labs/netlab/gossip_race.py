"""Races gossip against the hook and outer steps on emulated hosts. scripts/figures/timing_tables.py makes the hosts.

Each training forks one rank into each host. The hosts share a machine's cores, so a step's computing is a sleep and a
tiny network. After each step a rank shows its weights in shared memory. This process is the referee: it evaluates the
mean of these weights, and ends the ranks when that model has reached the target."""

from __future__ import annotations

import ctypes
import itertools
import mmap
import os
import random
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Callable, NamedTuple

import launch
import torch
from slow_network import BATCH, error_of, make_data, make_model
from torch import nn
from torch.nn.utils import parameters_to_vector, vector_to_parameters

import gossamer.torch

RANKS = 8
TARGET = 20  # percent
MAX_SECONDS = 30
STALL_STEPS = 50
RATES = 0.005, 0.01, 0.02
SEEDS, TUNING_SEEDS = (1, 2, 3), (8, 9)
_SECONDS_BETWEEN_LOOKS = 0.1
_MAX_STEPS = 2000
_NEW_HOST_NAME, _NEW_NETWORK = 0x4000000, 0x40000000

torch.set_num_threads(1)
torch.set_flush_denormal(True)
torch.optim.SGD([torch.zeros(1)], lr=1)  # imports what optimisers need, once for all ranks


class Setting(NamedTuple):
    title: str
    links: str  # for netlab.sh
    step_seconds: float
    stall_chance: float = 0
    ballast: int = 0  # So many further weights travel. They stay 0.


class Rival(NamedTuple):
    title: str
    kind: str
    config: str  # `period` stands for the seconds of 30 steps
    rate_factor: float = 1


class Curve(NamedTuple):
    seconds: list[float]
    errors: list[float]

    @property
    def seconds_to_target(self) -> float:
        return self.seconds[-1] if self.errors[-1] <= TARGET else float("inf")


CALM = Setting("calm", "1gbit", 0.008)  # for the choice of the learning rates
SETTINGS = (
    Setting("a round trip of 20 ms", "1gbit --rtt 20ms", 0.02),
    Setting("stalls", "1gbit", 0.02, stall_chance=1 / 125),
    Setting("a thin link", "1gbit --host 0 --rate 20mbit", 0.04, ballast=10**6),
)
RIVALS = (
    Rival("the hook, `codec=int8`", "hook", "codec=int8"),
    Rival("`Outer`, `every=30`", "Outer", "every=30 codec=int4"),
    Rival("`Outer`, `every=5`", "Outer", "every=5 codec=int4"),
    Rival("`Outer`, `every=30` with `period=`", "Outer", "every=30 codec=int4 period={period}"),
    Rival("`Gossip`, `mixing=pairwise`", "Gossip", "mixing=pairwise", RANKS**0.25),
)


def enter_host(lab: str, rank: int) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    with open(f"/run/netns/gosslab-{lab}-h{rank}") as network:
        if libc.setns(network.fileno(), _NEW_NETWORK) != 0 or libc.unshare(_NEW_HOST_NAME) != 0:
            raise OSError(ctypes.get_errno(), f"cannot enter host {rank} of the lab {lab}")
    socket.sethostname(f"host{rank}")


class Network(nn.Module):
    def __init__(self, ballast: int) -> None:
        super().__init__()
        self.layers = make_model()
        self.ballast = nn.Parameter(torch.zeros(max(ballast, 1)))

    def forward(self, inputs: torch.Tensor) -> torch.Tensor:
        return self.layers(inputs)


def exchanging(
    rival: Rival, config: str, model: Network, optimizer: torch.optim.Optimizer
) -> tuple[nn.Module, Callable[[], None]]:
    """Returns the module to call, and what follows each step of the optimiser."""
    if rival.kind == "Gossip":
        return model, gossamer.torch.Gossip(model, optimizer, config).step
    if rival.kind == "Outer":
        return model, gossamer.torch.Outer(model, config, optimizer=optimizer).step
    state = gossamer.torch.State(model, config)
    # DDP gets a group of one rank, so that only the hook communicates.
    torch.distributed.init_process_group("gloo", store=torch.distributed.HashStore(), rank=0, world_size=1)
    model.register_forward_hook(lambda _module, _inputs, outputs: outputs + 0 * model.ballast[0])
    parallel = nn.parallel.DistributedDataParallel(model, gradient_as_bucket_view=True)
    parallel.register_comm_hook(state, gossamer.torch.hook)
    return parallel, lambda: None


class Training:
    def __init__(self, setting: Setting, rival: Rival, rate: float, seed: int) -> None:
        self._setting, self._rival, self._rate, self._seed = setting, rival, rate, seed
        torch.manual_seed(seed)
        self._model = Network(setting.ballast)
        first = parameters_to_vector(self._model.layers.parameters()).detach()
        self._shown = torch.frombuffer(mmap.mmap(-1, 4 * RANKS * len(first)), dtype=torch.float32).view(RANKS, -1)
        self._shown[:] = first
        self.steps = launch.CONTEXT.RawArray("q", RANKS)  #: that each rank has made
        self._start = launch.CONTEXT.Barrier(RANKS + 1)

    def run(self, lab: str, address: str) -> Curve:
        """`address` is that of the lab's first host."""
        job = launch.Job(RANKS, address)
        ranks = [launch.fork(self._train, lab, rank, variables=job.variables(rank)) for rank in range(RANKS)]
        try:
            self._start.wait(30)
            return self._judge(lambda: all(each.is_alive() for each in ranks))
        finally:
            for rank in ranks:
                rank.kill()
            for rank in ranks:
                rank.join()

    def _judge(self, are_alive: Callable[[], bool]) -> Curve:
        curve, begin, held_out = Curve([], []), time.monotonic(), make_data(2000, seed=2)
        while not curve.seconds or (curve.errors[-1] > TARGET and curve.seconds[-1] < MAX_SECONDS):
            time.sleep(_SECONDS_BETWEEN_LOOKS)
            if not are_alive():
                sys.exit(f"A rank has ended under {self._rival.title}")
            vector_to_parameters(self._shown.mean(0), self._model.layers.parameters())
            curve.seconds.append(round(time.monotonic() - begin, 2))
            curve.errors.append(round(error_of(self._model, *held_out), 2))
        return curve

    def _train(self, lab: str, rank: int) -> None:
        enter_host(lab, rank)
        os.environ["GLOO_SOCKET_IFNAME"] = "lo"
        setting, model, own_seed = self._setting, self._model, 100 * self._seed + 10 + rank
        batches = zip(*(each.split(BATCH) for each in make_data(_MAX_STEPS * BATCH, own_seed, noise=0.1)))
        optimizer = torch.optim.Adam(model.layers.parameters(), self._rate * self._rival.rate_factor, fused=True)
        scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, gamma=0.997)
        config = f"{self._rival.config.format(period=30 * setting.step_seconds)} transport=tcp log=error"
        module, after_step = exchanging(self._rival, config, model, optimizer)
        chance = random.Random(own_seed)
        self._start.wait()
        for inputs, targets in itertools.cycle(batches):
            time.sleep(setting.step_seconds * (1 + STALL_STEPS * (chance.random() < setting.stall_chance)))
            optimizer.zero_grad()
            nn.functional.mse_loss(module(inputs), targets).backward()
            optimizer.step()
            scheduler.step()
            after_step()
            self.steps[rank] += 1
            self._shown[rank] = parameters_to_vector(model.layers.parameters()).detach()


def draw(curves: dict[Setting, dict[Rival, list[Curve]]]) -> None:
    """Each rival's seed with the median time."""
    script = f"""
        set terminal svg size 960,440 font "sans-serif,15" background "white"
        set multiplot layout 1,{len(curves)} margins 0.09,0.975,0.32,0.88 spacing 0.06
        set border 3 linecolor "#666666"; set tics nomirror; set logscale y; set ytics (20, 30, 50, 70, 100)
        set yrange [{TARGET - 2}:110]; set xlabel "seconds"; set ylabel "error of the mean model (%)"
        set key at screen 0.5, 0.01 center bottom Left reverse samplen 2 maxrows 3 noenhanced
    """
    blue = '"#1f77b4"'
    styles = '"#2ca02c"', blue, f"{blue} dashtype 2", f"{blue} dashtype 3", '"#d62728"'
    for setting, of_rivals in curves.items():
        titles = (rival.title.replace("`", "") for rival in of_rivals)
        plots = (f'"-" with lines linewidth 2 linecolor {style} title "{name}"' for name, style in zip(titles, styles))
        script += f'set title "{setting.title}" font ",17"\nplot {", ".join(plots)}\n'
        for seeds in of_rivals.values():
            median = sorted(seeds, key=lambda each: each.seconds_to_target)[len(seeds) // 2]
            script += "".join(f"{x} {y}\n" for x, y in zip(*median)) + "e\n"
        script += "set key off; unset ylabel\n"
    with (Path(__file__).resolve().parents[3] / "docs/img/gossip_race.svg").open("w") as picture:
        subprocess.run(["gnuplot"], input=script + "unset multiplot\n", text=True, stdout=picture, check=True)


def cell_of(seeds: list[Curve]) -> str:
    def text(seconds: float) -> str:
        return f"{seconds:.1f}" if seconds < float("inf") else f"over {MAX_SECONDS}"

    least, median, most = sorted(each.seconds_to_target for each in seeds)
    return text(least) if least == float("inf") else f"{text(median)} ({text(least)} to {text(most)})"


def table(hosts: Callable[[str], AbstractContextManager[object]], lab: str, address: str) -> Iterator[list[str]]:
    """hosts(links) makes the hosts of the lab, whose first host has this address."""

    def run(setting: Setting, rival: Rival, rate: float, seed: int) -> Curve:
        training = Training(setting, rival, rate, seed)
        curve = training.run(lab, address)
        outcome = f"{curve.seconds_to_target} s, {statistics.mean(training.steps):.0f} steps of a rank"
        print(f"{setting.title}, {rival.title}, rate {rate}, seed {seed}: {outcome}", file=sys.stderr)
        return curve

    def best_rate(rival: Rival) -> float:
        seconds = {rate: [run(CALM, rival, rate, seed).seconds_to_target for seed in TUNING_SEEDS] for rate in RATES}
        return min(RATES, key=lambda rate: statistics.mean(seconds[rate]))

    with hosts(CALM.links):
        rates = {rival: best_rate(rival) for rival in RIVALS}
    curves: dict[Setting, dict[Rival, list[Curve]]] = {each: {rival: [] for rival in RIVALS} for each in SETTINGS}
    for setting in SETTINGS:
        with hosts(setting.links):
            for seed, rival in itertools.product(SEEDS, RIVALS):
                curves[setting][rival].append(run(setting, rival, rates[rival], seed))
    draw(curves)
    yield [f"seconds to an error of {TARGET} %", "learning rate", *(each.title for each in SETTINGS)]
    for rival in RIVALS:
        rate = f"{rates[rival] * rival.rate_factor:.2g}"
        yield [rival.title, rate, *(cell_of(curves[setting][rival]) for setting in SETTINGS)]
