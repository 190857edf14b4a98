"""The memory that each class needs beside the training's own, in bytes for a weight. See docs/measurements.md."""

import ctypes
import pathlib
import unittest

import torch
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard

import gossamer.torch

from .machine import Counts, join, nvidia_only, on_ranks, show, simulated_only

SIDE, LAYERS = 2048, 2


class Network(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.layers = torch.nn.ParameterList(torch.zeros(SIDE, SIDE) for _ in range(LAYERS))

    def forward(self, factor):
        return sum(each.sum() * factor for each in self.layers)


def resident_bytes():
    torch.cuda.synchronize()
    ctypes.CDLL(None).malloc_trim(0)
    return int(pathlib.Path("/proc/self/statm").read_text().split()[1]) * 4096


def bytes_between_steps(rank, way, dtype):
    """On the device, pinned, and other host memory."""
    join(rank)
    trained = model = Network().to("cuda", dtype)
    if way == "State":
        trained = torch.nn.parallel.DistributedDataParallel(model)
    if way == "ShardedState":
        fully_shard(model, mesh=init_device_mesh("cuda", (2, 1), mesh_dim_names=("hosts", "gpus")))
    optimizer = torch.optim.SGD(model.parameters(), 0.1, momentum=0.9)

    def step(average=lambda: None):
        trained(rank + 1).backward()
        average()
        optimizer.step()
        optimizer.zero_grad()

    step()
    step()
    counts, before = Counts(), (torch.cuda.memory_reserved(), torch.cuda.memory_allocated(), resident_bytes())
    config = ("every=1 codec=int4" if "every" in way or way == "Outer" else "codec=int8") + " node=off timeout=120"
    if way.startswith("Group"):
        together = gossamer.torch.Group(model, optimizer, config + " patience=60")
        steps = together.steps(9)
        for _ in zip(range(2), steps):
            step(together.average)
    else:
        together = getattr(gossamer.torch, way)(model, config)
        if way == "State":
            trained.register_comm_hook(together, gossamer.torch.hook)
        for _ in range(2):
            step()
            getattr(together, "step", lambda: None)()
    on_host = resident_bytes() - before[2] - counts["device bytes"]  # The simulated GPU's memory is resident, too.
    of_library = counts["device bytes"] - (torch.cuda.memory_reserved() - before[0])
    on_device = of_library + torch.cuda.memory_allocated() - before[1]
    together.close()
    return [each / (LAYERS * SIDE**2) for each in (on_device, counts["pinned bytes"], on_host)]


@simulated_only
@nvidia_only
class Memory(unittest.TestCase):
    def test_the_device_has_only_residuals_and_copies_of_16_bit_floats(self):
        for way, dtype, expected in [
            ("State", torch.float32, 4),
            ("State", torch.bfloat16, 8),
            ("ShardedState", torch.float32, 4),
            ("Group", torch.float32, 4),
            ("Outer", torch.float32, 0),
            ("Group(every=)", torch.float32, 0),
        ]:
            figures = on_ranks(2, bytes_between_steps, way, dtype)[0]
            show(f"{way}, {dtype}: bytes on the device; pinned; all on the host", [round(each, 1) for each in figures])
            self.assertAlmostEqual(figures[0], expected, delta=0.5)
