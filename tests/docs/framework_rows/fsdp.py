"""Two hosts of one rank: the mean of the gradients 0 and 2, compressed."""

import torch
from torch.distributed.fsdp import fully_shard

import gossamer.torch

torch.distributed.init_process_group("gloo")
mesh = torch.distributed.device_mesh.init_device_mesh("cpu", (2, 1), mesh_dim_names=("hosts", "gpus"))
torch.manual_seed(0)
network = torch.nn.Linear(100, 100, bias=False)
YOU_HAVE
YOU_WRITE
network(torch.full((1, 100), 2.0 * torch.distributed.get_rank())).sum().backward()
assert (network.weight.grad.to_local() - 1).abs().max() < 0.01
assert 3 * state.stats().bytes_sent < state.stats().dense_bytes, state.stats()
torch.distributed.destroy_process_group()
