"""The first job ends 20 steps after its checkpoint. The second job goes on from that checkpoint."""

import os

import torch

import gossamer.torch

torch.distributed.init_process_group("gloo")
batches = [0.0, 2.0]
losses = []


def loss(model: torch.nn.Module, batch: float) -> torch.Tensor:
    losses.append(batch)
    return (model.weight - batch).square().sum()


def job(stop: int) -> torch.Tensor:
    model = torch.nn.Linear(70, 70, bias=False)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.05)
    scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 100)  # noqa: F841
    EXAMPLE
    return model.weight


job(120)
torch.distributed.barrier()
assert (job(130) - 1).abs().max() < 0.2 and len(losses) == 120 + 30
