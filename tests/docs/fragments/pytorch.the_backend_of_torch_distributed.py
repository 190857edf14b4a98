"""Losses are summed by Gossamer."""

import torch

import gossamer.torch

EXAMPLE
loss = torch.full((1,), torch.distributed.get_rank() + 1.0)
torch.distributed.all_reduce(loss)
assert torch.distributed.get_backend() == "gossamer" and loss == 3
