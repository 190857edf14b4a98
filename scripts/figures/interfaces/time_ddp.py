"""The hook of DistributedDataParallel, its saved state, and the backend of torch.distributed, beside Gloo."""

from __future__ import annotations

import tempfile
from typing import Any

import torch
import torch.distributed as dist
from models import Transformer, expect_mean_noise
from timing import TCP, Rank, Work, on_one_core
from torch.distributed.algorithms.ddp_comm_hooks.debugging_hooks import noop_hook
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch


def backward_pass(model: Transformer, calls: int, state: Any = None, hook: Any = None) -> Work:
    ddp = DistributedDataParallel(model, gradient_as_bucket_view=True, init_sync=False)
    if hook is not None:
        ddp.register_comm_hook(state, hook)

    def step() -> None:
        ddp.zero_grad(set_to_none=False)  # With new gradients, page faults would take the time.
        ddp(0).backward()

    return Work(step, calls)


def time_hook(rank: Rank, call: str, codec: str, layers: int, width: int, calls: int) -> None:
    """The time of a pass whose hook does nothing does not count."""
    dist.init_process_group("gloo")
    model, of_gloo, of_nothing = (Transformer(layers, width, rank.number) for _ in range(3))
    with gossamer.torch.State(model, f"{TCP} codec={codec}") as state:
        ours, gloo, empty = rank.processor_seconds(
            backward_pass(model, calls, state, gossamer.torch.hook),
            backward_pass(of_gloo, calls),
            backward_pass(of_nothing, calls, hook=noop_hook),
            turns=7,
            warm_turns=3,
        )
    rank.print_row(call, "Gloo", ours - empty, gloo - empty)
    expect_mean_noise([each.grad for each in model.weights], 0.05 if codec == "int8" else 1e-6)


def time_saving(rank: Rank) -> None:
    dist.init_process_group("gloo")
    model = Transformer(3, 768, rank.number)
    with gossamer.torch.State(model, f"{TCP} codec=int8") as state, tempfile.TemporaryDirectory() as folder:
        backward_pass(model, 1, state, gossamer.torch.hook).call()
        plain = {name: each.clone() for name, each in state.state_dict().items()}
        ours = Work(lambda: torch.save(state.state_dict(), f"{folder}/ours"))
        floor = Work(lambda: torch.save(plain, f"{folder}/floor"))
        rank.print_row("saving its `State`", "plain tensors", *rank.processor_seconds(ours, floor, turns=3))
        torch.testing.assert_close(torch.load(f"{folder}/ours"), plain)


def time_backend(rank: Rank) -> None:
    dist.init_process_group("gossamer")
    gloo = dist.new_group(backend="gloo")
    for size, count, calls in ("32 B", 8, 30), ("32 MiB", 1 << 23, 1):
        values = torch.zeros(count)
        ours = Work(lambda: dist.all_reduce(values), calls)
        peer = Work(lambda: dist.all_reduce(values, group=gloo), calls)
        rank.print_row(f"backend: `all_reduce`, {size}", "Gloo", *rank.processor_seconds(ours, peer))
        dist.all_reduce(values.fill_(1 + rank.number))
        assert (values == 3).all()
    dist.destroy_process_group()


if __name__ == "__main__":
    on_one_core(time_backend)
    on_one_core(time_hook, "hook, 144 small tensors", "identity", 12, 64, 10)
    on_one_core(time_hook, "hook, 144 small tensors, `int8`", "int8", 12, 64, 10)
    on_one_core(time_hook, "hook, 21 M weights, `int8`", "int8", 3, 768, 1)
    on_one_core(time_saving)
