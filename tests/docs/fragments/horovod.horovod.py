"""Ranks with other models and other samples end with the same model."""

import torch

model = torch.nn.Linear(100, 100)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
EXAMPLE
model(torch.randn(8, 100) + hvd.rank()).square().mean().backward()
optimizer.step()
assert hvd.size() == 2 and torch.equal(hvd.allreduce(model.weight), model.weight)
assert 3 * optimizer.gossamer.stats().bytes_sent < optimizer.gossamer.stats().dense_bytes
