"""Both ranks learn the signs, and end with the same weights."""

import itertools

import torch

import gossamer.torch

torch.distributed.init_process_group("gloo")
model = torch.nn.Linear(50, 50, bias=False)
optimizer = torch.optim.SGD(model.parameters(), lr=1)
signs = torch.randn(50, 50, generator=torch.Generator().manual_seed(1)).sign()
torch.manual_seed(torch.distributed.get_rank())
batches = (signs + torch.randn(50, 50) / 10 for _ in itertools.count())


def rate_at(step: int) -> float:
    return 0.1 * (1 - step / 1800)


def loss(model: torch.nn.Module, batch: torch.Tensor) -> torch.Tensor:
    return (model.weight - batch).square().sum()


EXAMPLE
assert outer.steps == 1800 and (model.weight - signs).abs().max() < 0.2
