"""Ranks that begin with other models, and see other samples, have the same model. Horovod itself is not run."""

import torch

YOU_WRITE
hvd.init()
torch.manual_seed(hvd.rank())
network = torch.nn.Linear(100, 100)
optimiser = hvd.DistributedOptimizer(torch.optim.SGD(network.parameters(), lr=0.1), network.named_parameters())
hvd.broadcast_parameters(network.state_dict(), root_rank=0)
for _ in range(5):
    optimiser.zero_grad()
    network(torch.randn(8, 100)).square().mean().backward()
    optimiser.step()
assert hvd.size() == 2 and torch.equal(hvd.allreduce(network.weight), network.weight)
