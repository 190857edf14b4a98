"""Both states compress, each in its way."""

import torch
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch

torch.distributed.init_process_group("gloo")
network = torch.nn.Module()
network.words = torch.nn.Module()
network.words.embedding = torch.nn.Embedding(100, 100)
network.head = torch.nn.Linear(100, 100)
network.forward = lambda words: network.head(network.words.embedding(words))


def saved(model: torch.nn.Module, state: gossamer.torch.State) -> float:
    model(torch.arange(100)).square().mean().backward()
    return state.stats().dense_bytes / state.stats().bytes_sent


EXAMPLE
assert 3 < saved(model, state) < 5
EXAMPLE
model = DistributedDataParallel(network)
model.register_comm_hook(state, gossamer.torch.hook)
assert saved(model, state) > 5
