"""The steps after a checkpoint give the same weights when they are made again from it."""

import torch

import gossamer.torch

torch.distributed.init_process_group("gloo")
rank = torch.distributed.get_rank()
model = torch.nn.Linear(50, 50, bias=False)
optimizer = torch.optim.Adam(model.parameters())
outer = gossamer.torch.Outer(model, "every=3 codec=int4 node=off")


def train() -> torch.Tensor:
    for _ in range(7):
        optimizer.zero_grad()
        (model.weight - rank).square().sum().backward()
        optimizer.step()
        outer.step()
    return model.weight.detach().clone()


train()
EXAMPLE
uninterrupted = train()
EXAMPLE
assert torch.equal(train(), uninterrupted)
