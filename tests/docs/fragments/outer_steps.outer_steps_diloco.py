"""One rank's data ask for weights of 0, the other's for twice the signs. Together they learn the signs."""

import torch

import gossamer.torch

torch.distributed.init_process_group("gloo")
model = torch.nn.Linear(50, 50, bias=False)
optimizer = torch.optim.SGD(model.parameters(), lr=0.003)  # The rounding of int4 grows with the ranks' moves.
signs = torch.randn(50, 50, generator=torch.Generator().manual_seed(1)).sign()
batches = [2.0 * torch.distributed.get_rank()] * 1800


def loss(model: torch.nn.Module, batch: float) -> torch.Tensor:
    return (model.weight - batch * signs).square().sum()


EXAMPLE
assert (model.weight - signs).abs().max() < 0.2
