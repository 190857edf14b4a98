"""Outer steps under int4: making the object, its exchange, and the shared second moments."""

from __future__ import annotations

import functools

import torch
import torch.distributed as dist
from models import Transformer, adamw_for, distance_of_ranks, flat
from timing import TCP, Rank, Work, on_one_core

import gossamer.torch

CONFIG = f"{TCP} codec=int4 mixing=mean"


def move(weights: list[torch.Tensor], noise: list[torch.Tensor]) -> None:
    with torch.no_grad():
        torch._foreach_add_(weights, noise)


def diloco_for(model: Transformer) -> Work:
    """An uncompressed exchange by Gloo, and Nesterov's momentum, on a copy of the model."""
    own, common = ([each.detach().clone() for each in model.weights] for _ in range(2))
    for each in common:
        each.grad = torch.empty_like(each)
    nesterov = torch.optim.SGD(common, 0.7, 0.9, nesterov=True, fused=True)

    def exchange() -> None:
        for mine, each in zip(own, common, strict=True):
            dist.all_reduce(torch.sub(each, mine, out=each.grad))
            each.grad.mul_(0.5)
        nesterov.step()
        torch._foreach_copy_(own, common)

    return Work(exchange, prepare=lambda: move(own, model.noise))


def time_large_model(rank: Rank) -> None:
    dist.init_process_group("gloo")
    model = Transformer(8, 1024, rank.number)
    made: list[gossamer.torch.Outer] = []

    def drift_apart() -> None:
        while made:
            made.pop().close()
        move(model.weights, model.noise)

    making = Work(lambda: made.append(gossamer.torch.Outer(model, f"{CONFIG} every=1")), prepare=drift_apart)
    broadcast = Work(functools.partial(dist.broadcast, flat(model.weights), 0))
    seconds = rank.processor_seconds(making, broadcast, turns=3, warm_turns=0)
    rank.print_row("`Outer()`, 101 M weights", "Gloo's broadcast", *seconds)
    assert distance_of_ranks(model.weights) == 0
    del broadcast

    with made.pop() as outer:
        start = model.weights[0].detach().clone()
        exchange = Work(outer.step, prepare=lambda: move(model.weights, model.noise))
        rank.print_row("its exchange", "DiLoCo, Gloo", *rank.processor_seconds(exchange, diloco_for(model), turns=3))
        assert distance_of_ranks(model.weights) == 0 and not torch.equal(model.weights[0], start)


def time_shared_moments(rank: Rank) -> None:
    """The floor's optimiser has no moments."""
    dist.init_process_group("gloo")
    model, plain = (Transformer(1, 768, rank.number) for _ in range(2))
    adamw, every = adamw_for(model.weights, rank.number), 30
    adamw.step()

    def exchange_of(model: Transformer, optimizer: torch.optim.Optimizer) -> Work:
        outer = gossamer.torch.Outer(model, f"{CONFIG} every={every}", optimizer=optimizer)

        def train() -> None:
            move(model.weights, model.noise)
            for _ in range(every - 1):
                outer.step()

        return Work(outer.step, prepare=train)

    moments = adamw.state[model.weights[0]]["exp_avg_sq"].mul_(1 + 8 * rank.number)
    works = exchange_of(model, adamw), exchange_of(plain, torch.optim.SGD(plain.weights))
    before = distance_of_ranks([moments.mean()])
    rank.print_row("shared moments, 7.1 M weights", "no moments", *rank.processor_seconds(*works))
    assert distance_of_ranks([moments.mean()]) < before / 10


if __name__ == "__main__":
    on_one_core(time_large_model)
    on_one_core(time_shared_moments)
