"""A state that has been saved and loaded is what it was, though a step was made in between."""

import torch
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch

torch.distributed.init_process_group("gloo")
rank = torch.distributed.get_rank()
saved_ranks = ranks = torch.distributed.get_world_size()
network = torch.nn.Linear(100, 100)
model = DistributedDataParallel(network)
state = gossamer.torch.State(network, "codec=topk:ratio=0.01 node=off")
model.register_comm_hook(state, gossamer.torch.hook)


def contents() -> dict:
    return {name: each.tolist() for name, each in state.state_dict().items()}


def step() -> dict:
    model(torch.randn(8, 100)).square().mean().backward()
    return contents()


before = step()
EXAMPLE
assert step() != before
EXAMPLE
assert contents() == before
