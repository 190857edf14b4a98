"""Each rank has gradients for half of the weights. Without gossip the mean model would end 0.5 from the signs."""

import time

import torch

import gossamer.torch

torch.distributed.init_process_group("gloo")
model = torch.nn.Linear(50, 50, bias=False)
rate_under_ddp = 0.02
signs = torch.randn(50, 50, generator=torch.Generator().manual_seed(1)).sign()
batches = [torch.arange(50) % 2 == torch.distributed.get_rank()] * 400


def loss(model: torch.nn.Module, batch: torch.Tensor) -> torch.Tensor:
    torch.distributed.barrier()  # Ranks that share a core would otherwise train one after the other.
    time.sleep(0.001)
    return (model.weight - signs)[batch].square().sum()


EXAMPLE
assert (model.weight - signs).abs().max() < 0.1
