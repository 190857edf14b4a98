"""One sample of 0 and three samples of 4 teach their mean, 3. In the last step no rank has a sample."""

import torch
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch

torch.distributed.init_process_group("gloo")
own = torch.full((3, 1), 4.0) if torch.distributed.get_rank() else torch.zeros(1, 1)


def loss(model: torch.nn.Module, batch: torch.Tensor) -> torch.Tensor:
    return (model(torch.ones_like(batch)) - batch).square().mean()


model = DistributedDataParallel(torch.nn.Linear(1, 1, bias=False))
optimizer = torch.optim.SGD(model.parameters(), lr=0.5)
batches = [own, own[:0]]
EXAMPLE
assert abs(model.module.weight.item() - 3) < 1e-5
