"""Steps of Group under int8, beside a plain average of the gradients, or beside the optimiser's step."""

from __future__ import annotations

import torch
import torch.distributed as dist
from models import Transformer, adamw_for, expect_mean_noise, give_gradients, lora_llama, noise_for, trained
from timing import TCP, Rank, Work, on_one_core

import gossamer
import gossamer.torch


def plain_average(gradients: list[torch.Tensor], calls: int) -> Work:
    comm = gossamer.Comm(f"{TCP} codec=int8 min_compress=4096")
    tensors = list(comm.tensors({str(number): each for number, each in enumerate(gradients)}).values())
    return Work(lambda: comm.average(tensors, gradients), calls)


def time_steps(rank: Rank, call: str, model: torch.nn.Module, calls: int, floor: str) -> None:
    dist.init_process_group("gloo")
    weights = trained(model)
    optimizer = adamw_for(weights, rank.number)
    if floor == "AdamW":
        theirs = Work(adamw_for([each.detach().clone() for each in weights], rank.number).step, calls)
    else:
        theirs = plain_average(noise_for(weights, rank.number), calls)
    with gossamer.torch.Group(model, optimizer, f"{TCP} codec=int8 patience=60") as group:
        steps = group.steps(1000)

        def step() -> None:
            next(steps)
            group.average()

        step()
        rank.print_row(call, floor, *rank.processor_seconds(Work(step, calls, prepare=optimizer.step), theirs))
        give_gradients(weights, rank.number)
        step()
        expect_mean_noise([each.grad for each in weights], 0.05)


def time_transformer(rank: Rank, call: str, layers: int, width: int, calls: int) -> None:
    time_steps(rank, call, Transformer(layers, width, rank.number), calls, "`average`")


if __name__ == "__main__":
    on_one_core(time_transformer, "`Group`, 144 small tensors", 12, 64, 10)
    on_one_core(time_transformer, "`Group`, 14 M weights", 2, 768, 1)
    on_one_core(time_steps, "`Group`, LoRA, 448 tensors", lora_llama(), 1, "AdamW")
