"""Two hosts of one rank: in both forms the mean of the gradients 0 and 2 comes compressed."""

import torch
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard

import gossamer.torch

torch.distributed.init_process_group("gloo")
device, hosts, gpus = "cpu", 2, 1


def network():
    torch.manual_seed(0)
    model = torch.nn.Sequential()
    model.blocks = torch.nn.Sequential(torch.nn.Linear(100, 100, bias=False))
    return model


def check():
    model(torch.full((1, 100), 2.0 * torch.distributed.get_rank())).sum().backward()
    assert (model.blocks[0].weight.grad.to_local() - 1).abs().max() < 0.01
    assert 3 * state.stats().bytes_sent < state.stats().dense_bytes, state.stats()


model = network()
EXAMPLE
check()
model = network()
EXAMPLE
check()
torch.distributed.destroy_process_group()
