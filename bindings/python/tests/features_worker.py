"""Trains with what PyTorch has beside DistributedDataParallel, on four ranks. Prints for each feature of this version
whether its gradients went compressed and the ranks have the same model, as JSON."""

from __future__ import annotations

import json
import os
from typing import Any

import torch
import torch.distributed as dist
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch

os.environ["GOSSAMER_CODEC"] = "int8"  # of the backend; the hook has its own
dist.init_process_group("gossamer")
torch.set_num_threads(1)
is_new = hasattr(dist, "fsdp") and hasattr(dist.fsdp, "fully_shard")  # since 2.6


def network() -> torch.nn.Module:
    torch.manual_seed(1)
    return torch.nn.Sequential(torch.nn.Linear(64, 128), torch.nn.Tanh(), torch.nn.Linear(128, 128))


def train(model: Any, parameters: list[torch.Tensor], optimiser: Any = None, dtype: Any = None) -> None:
    optimiser = optimiser or torch.optim.Adam(parameters)
    samples = torch.Generator().manual_seed(dist.get_rank())
    for _ in range(3):
        optimiser.zero_grad()
        with torch.autocast("cpu", dtype or torch.bfloat16, enabled=dtype is not None):
            model(torch.randn(8, 64, generator=samples)).float().square().mean().backward()
        optimiser.step()


def is_common(parameters: list[torch.Tensor], group: Any = None) -> bool:
    everybodys: list[Any] = [None] * dist.get_world_size(group)
    dist.all_gather_object(everybodys, [float(each.detach().double().sum()) for each in parameters], group=group)
    return all(each == everybodys[0] for each in everybodys)


def is_compressed(stats: gossamer.Stats) -> bool:
    return 0 < 2 * stats.bytes_sent < 3 * stats.dense_bytes / 2  # a ring of four sends 3/2 uncompressed


def by_hook(feature: str) -> bool:
    module = network()
    parameters = list(module.parameters())
    if feature == "compiled inside":
        module = torch.compile(module, backend="aot_eager")
    model: Any = DistributedDataParallel(module)
    with gossamer.torch.State(model.module, "codec=int8 node=off") as state:
        model.register_comm_hook(state, gossamer.torch.hook)
        if feature == "compiled":
            model = torch.compile(model, backend="aot_eager")
        optimiser = ZeroRedundancyOptimizer(parameters, torch.optim.Adam) if feature == "ZeRO" else None
        train(model, parameters, optimiser, torch.bfloat16 if feature == "autocast" else None)
        return is_compressed(state.stats()) and is_common(parameters)


def replicas_of_shards() -> bool:
    mesh = dist.device_mesh.init_device_mesh("cpu", (2, 2), mesh_dim_names=("replicate", "shard"))
    module = dist.fsdp.fully_shard(network(), mesh=mesh)
    train(module, list(module.parameters()))
    replicas = mesh.get_group("replicate")
    # Before PyTorch 2.14 the group itself is Gossamer's, and its backend is the Gloo behind it.
    own = replicas if hasattr(replicas, "_comm") else replicas._get_backend(torch.device("cpu"))
    stats = own._comm.stats()
    shards = [each.to_local() for each in module.parameters()]
    return 0 < 3 * stats.bytes_sent < stats.dense_bytes and is_common(shards, replicas)


found = {feature: by_hook(feature) for feature in ("autocast", "ZeRO")}
if is_new:
    found.update({feature: by_hook(feature) for feature in ("compiled", "compiled inside")})
    found["replicas of shards"] = replicas_of_shards()
print(json.dumps(found), flush=True)
os._exit(0)
