"""Gradients go compressed."""

import torch
from torch.nn.parallel import DistributedDataParallel

torch.distributed.init_process_group("gloo")
network = torch.nn.Linear(100, 100)
EXAMPLE
model(torch.randn(8, 100)).square().mean().backward()
assert 3 * state.stats().bytes_sent < state.stats().dense_bytes, state.stats()
