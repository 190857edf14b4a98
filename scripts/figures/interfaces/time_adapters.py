"""Horovod's calls, Keras under PyTorch, and FSDP, beside all-reduces of Gloo. What a step takes without any exchange
does not count."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Any

import keras
import torch
import torch.distributed as dist
from models import Transformer, expect_close, expect_mean_noise, flat
from timing import TCP, Rank, Work, on_one_core
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard

import gossamer.horovod.torch as hvd
import gossamer.keras
import gossamer.torch


def mean_by_gloo(gradients: Sequence[torch.Tensor], calls: int) -> Work:
    """Packs the gradients, and copies the mean back."""
    copies = [each.clone() for each in gradients]
    packed = flat(copies)
    parts = [part.view_as(each) for part, each in zip(packed.split([x.numel() for x in copies]), copies, strict=True)]

    def average() -> None:
        torch._foreach_copy_(parts, copies)
        dist.all_reduce(packed)
        packed.mul_(0.5)
        torch._foreach_copy_(copies, parts)

    return Work(average, calls)


def start_horovod() -> None:
    """Horovod's calls take their configuration only from the environment."""
    dist.init_process_group("gloo")
    for key, _, value in (setting.partition("=") for setting in TCP.split()):
        os.environ[f"GOSSAMER_{key.upper()}"] = value
    hvd.init()


def time_horovod_call(rank: Rank) -> None:
    start_horovod()
    loss, zeros = torch.full((2,), float(rank.number)), torch.zeros(2)
    seconds = rank.processor_seconds(Work(lambda: hvd.allreduce(loss), 30), Work(lambda: dist.all_reduce(zeros), 30))
    rank.print_row("Horovod: `allreduce`, 8 B", "Gloo", *seconds)
    assert hvd.allreduce(loss).tolist() == [0.5, 0.5]
    hvd.shutdown()


def time_horovod_step(rank: Rank, call: str, layers: int, width: int, calls: int) -> None:
    start_horovod()
    model, alone = (Transformer(layers, width, rank.number) for _ in range(2))

    def step_of(model: Transformer, optimizer: torch.optim.Optimizer) -> Work:
        def step() -> None:
            optimizer.zero_grad(set_to_none=False)
            model().backward()
            optimizer.step()

        return Work(step, calls)

    optimizer = hvd.DistributedOptimizer(torch.optim.SGD(model.weights), model.named_parameters(), compression="int8")
    works = step_of(model, optimizer), step_of(alone, torch.optim.SGD(alone.weights)), mean_by_gloo(model.noise, calls)
    ours, plain, gloo = rank.processor_seconds(*works)
    rank.print_row(call, "packed, Gloo", ours - plain, gloo)
    expect_mean_noise([each.grad for each in model.weights], 0.05)
    hvd.shutdown()


def time_keras(rank: Rank, call: str, layers: int, width: int) -> None:
    """A turn has ten steps, since the ranks compare their weights in each tenth step."""
    dist.init_process_group("gloo")
    model = Transformer(layers, width, rank.number)

    def step_of(optimizer: Any) -> tuple[Work, list[Any]]:
        variables = [keras.Variable(keras.ops.zeros(tuple(each.shape))) for each in model.weights]
        return Work(lambda: optimizer.apply(model.noise, variables), 10), variables

    optimizer = gossamer.keras.average(keras.optimizers.SGD(1.0), f"{TCP} codec=int8")
    (averaging, variables), (alone, _) = step_of(optimizer), step_of(keras.optimizers.SGD(1.0))
    with torch.no_grad():
        ours, plain, gloo = rank.processor_seconds(averaging, alone, mean_by_gloo(model.noise, 10), turns=3)
    rank.print_row(call, "packed, Gloo", ours - plain, gloo)
    expect_mean_noise([each.value / -int(optimizer.iterations.value) for each in variables], 0.05)
    gossamer.keras.state_of(optimizer).close()


class Sharded(Transformer):
    """FSDP replaces the parameters during a pass."""

    def forward(self, batch: object = None) -> torch.Tensor:
        self.weights = list(self.parameters())
        return super().forward(batch)


def time_fsdp(rank: Rank) -> None:
    """Each rank is a host, with one shard."""
    dist.init_process_group("gloo")
    mesh = init_device_mesh("cpu", (2, 1), mesh_dim_names=("hosts", "ranks"))
    model, of_gloo, of_nothing = models = [fully_shard(Sharded(3, 768, rank.number), mesh=mesh) for _ in range(3)]
    of_nothing.set_custom_all_reduce(lambda **_: None)
    with gossamer.torch.ShardedState(model, f"{TCP} codec=int8"):
        passes = (Work(lambda each=each: each().backward(), prepare=each.zero_grad) for each in models)
        ours, gloo, empty = rank.processor_seconds(*passes, turns=7)
    rank.print_row("FSDP, 21 M weights, `int8`", "Gloo", ours - empty, gloo - empty)
    gradients = [flat([each.grad.to_local() for each in which.parameters()]) for which in (model, of_gloo)]
    expect_close(*gradients, 0.05)


if __name__ == "__main__":
    on_one_core(time_horovod_call)
    on_one_core(time_horovod_step, "Horovod, 144 small tensors, `int8`", 12, 64, 10)
    on_one_core(time_horovod_step, "Horovod, 21 M weights, `int8`", 3, 768, 1)
    on_one_core(time_keras, "Keras, 144 small tensors, `int8`", 12, 64)
    on_one_core(time_fsdp)
