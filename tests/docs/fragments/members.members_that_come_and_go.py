"""Even batches ask for weights of 0, odd ones for 2. Together they teach 1."""

import torch

import gossamer.torch

torch.distributed.init_process_group("gloo")
model = torch.nn.Linear(70, 70, bias=False)
optimizer = torch.optim.SGD(model.parameters(), lr=0.05)
scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 100)
batches = [0.0, 2.0]


def loss(model: torch.nn.Module, batch: float) -> torch.Tensor:
    return (model.weight - batch).square().sum()


EXAMPLE
assert (model.weight - 1).abs().max() < 0.2
