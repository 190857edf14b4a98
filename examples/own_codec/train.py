"""Trains under DistributedDataParallel by the codec of ternary.py: torchrun --nproc_per_node 2 train.py"""

import ternary  # noqa: F401
import torch
from torch import nn

import gossamer.torch

torch.distributed.init_process_group("gloo")
torch.manual_seed(0)
teacher = nn.Linear(32, 1).requires_grad_(False)
network = nn.Sequential(nn.Linear(32, 128), nn.ReLU(), nn.Linear(128, 128), nn.ReLU(), nn.Linear(128, 1))
model = nn.parallel.DistributedDataParallel(network)
# Without node=off the ranks of one host would sum exactly, in shared memory.
state = gossamer.torch.State(network, "codec=ternary node=off")
model.register_comm_hook(state, gossamer.torch.hook)
optimizer = torch.optim.Adam(model.parameters(), 3e-3)

torch.manual_seed(1 + torch.distributed.get_rank())
for _ in range(200):
    inputs = torch.randn(64, 32)
    targets = (2 * teacher(inputs)).sin()
    optimizer.zero_grad()
    loss = nn.functional.mse_loss(model(inputs), targets) / targets.var()
    loss.backward()
    optimizer.step()

if torch.distributed.get_rank() == 0:
    stats = state.comm.stats()
    print(f"{'learnt' if loss < 0.2 else 'failed'}, with {stats.dense_bytes / stats.bytes_sent:.0f} times fewer bytes")
state.close()
torch.distributed.destroy_process_group()
