"""The hosts' residuals become their mean, which stays."""

import torch
import torch.distributed.checkpoint as dcp
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard

import gossamer.torch

torch.distributed.init_process_group("gloo")
torch.manual_seed(0)
mesh = init_device_mesh("cpu", (2, 1), mesh_dim_names=("hosts", "gpus"))
model = fully_shard(torch.nn.Linear(100, 100), mesh=mesh)
state = gossamer.torch.ShardedState(model, "codec=topk:ratio=0.01")
model(torch.randn(8, 100) + torch.distributed.get_rank()).square().sum().backward()
before = state.residuals()["weight"].to_local()
EXAMPLE
assert before.any() and torch.equal(state.residuals()["weight"].to_local(), before)
torch.distributed.destroy_process_group()
