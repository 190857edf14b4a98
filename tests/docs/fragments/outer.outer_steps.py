"""One rank's data ask for weights of 0, the other's for 2. Together they learn 1."""

import torch

import gossamer.torch

torch.distributed.init_process_group("gloo")
model = torch.nn.Linear(50, 50, bias=False)
optimizer = torch.optim.SGD(model.parameters(), lr=0.02)
batches = [2.0 * torch.distributed.get_rank()] * 200


def loss(model: torch.nn.Module, batch: float) -> torch.Tensor:
    return (model.weight - batch).square().sum()


EXAMPLE
assert (model.weight - 1).abs().max() < 0.2
