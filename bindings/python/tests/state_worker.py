"""What a State takes from its program, and what it tells it. Prints what holds, as JSON."""

from __future__ import annotations

import json
import os
from datetime import timedelta
from typing import Any
from unittest import mock

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch


class LateStream:
    """A CUDA stream: what runs on it has run only after `synchronize`."""

    device = torch.device("cpu")

    def __init__(self) -> None:
        self.running: list[Any] = []

    def synchronize(self) -> None:
        while self.running:
            self.running.pop(0)()


class OnDevice(torch.Tensor):
    """Memory of the processor that says that it is a GPU's."""

    is_cuda, is_cpu = True, False


class Bucket:
    """Of 10 small parameters, as DistributedDataParallel gives it to the hook."""

    def __init__(self, parameters: list[torch.Tensor], numbers: torch.Tensor) -> None:
        self.parameters = lambda: parameters
        self.buffer = lambda: numbers
        self.is_last = lambda: True


def on_a_gpu() -> bool:
    """Whether the hook waits for all that it has put on the stream."""
    stream = LateStream()

    def late_select(numbers: torch.Tensor, _dim: int, places: torch.Tensor) -> torch.Tensor:
        values = torch.full_like(numbers[places], -1)
        stream.running.append(lambda: values.copy_(numbers[places]))
        return values

    network = torch.nn.ParameterList([torch.nn.Parameter(torch.ones(3)) for _ in range(10)])
    numbers = torch.full((30,), rank + 1.0).as_subclass(OnDevice)
    with (
        gossamer.torch.State(network) as state,
        mock.patch.object(OnDevice, "index_select", late_select),
        mock.patch("torch.cuda.is_current_stream_capturing", lambda: False),
        mock.patch("gossamer._core.devices.current_stream", lambda _: stream),
        mock.patch("torch.futures.Future", lambda devices=(), new=torch.futures.Future: new()),
    ):
        gossamer.torch.hook(state, Bucket(list(network), numbers)).wait()
    return bool((numbers == 1.5).all())


def refused(call: Any, *words: str) -> bool:
    try:
        call()
    except gossamer.ArgumentError as error:
        return all(word in str(error) for word in words)
    return False


dist.init_process_group("gloo", timeout=timedelta(hours=1))
rank = dist.get_rank()
found: dict[str, bool] = {}
with gossamer.Comm() as comm:  # MASTER_PORT is taken
    found["meets through the process group"] = float(comm.allreduce(torch.ones(1))) == 2
    found["has its timeout"] = "timeout=3600" in comm.describe()

layers = torch.nn.Sequential(*(torch.nn.Linear(80, 80) for _ in range(3)))
codecs = {"0.*": "int8", "*.weight": "topk:ratio=0.01", "2.*": "int8"}
with gossamer.torch.State(layers, "timeout=50 min_compress=0 node=off", codecs=codecs) as state:
    found["the configuration's timeout"] = "timeout=50" in state.comm.describe()
    model = DistributedDataParallel(layers)
    model.register_comm_hook(state, gossamer.torch.hook)
    model(torch.randn(2, 80)).sum().backward()
    sent = [tensor.stats().bytes_sent for tensor in state._tensors.values()]
    found["codecs by name"] = sent[0] > 3 * sent[1] and sent[1] < 2 * sent[2] < 4 * sent[1]
found["unknown names"] = refused(lambda: gossamer.torch.State(layers, codecs={"3.*": "int8"}), "'3.*'", "2.weight")
found["unknown codecs"] = refused(lambda: gossamer.torch.State(layers, codecs={"*": "int9"}), "int9")
heads = torch.nn.Linear(4096, 3)  # a side below the rank
for settings in ({"codecs": {"*": "powersgd:rank=4"}}, {"config": "codec=powersgd:rank=4"}):
    with gossamer.torch.State(heads, **settings) as state:
        model = DistributedDataParallel(heads)
        model.register_comm_hook(state, gossamer.torch.hook)
        heads.zero_grad(set_to_none=True)
        model(torch.full((2, 4096), rank + 1.0)).sum().backward()
        found[f"what {settings} cannot shrink"] = bool((heads.weight.grad == 3).all())

rows = torch.nn.ParameterList([torch.nn.Parameter(torch.ones(count, 4096)) for count in (8, 3, 8, 8, 2)])
with gossamer.torch.State(rows, "min_compress=0 node=off", codecs={"*": "powersgd:rank=4"}) as state:
    chosen = [line.split("codec ")[1][:8] for line in state.comm.describe().splitlines() if line.startswith("tensor")]
    found["only what the codec does not take"] = chosen == ["powersgd", "identity", "powersgd", "powersgd", "identity"]

complete = Bucket([torch.ones(3), torch.ones(4)], torch.ones(7))
half = Bucket([torch.ones(3), torch.ones(4)], torch.ones(14))
with gossamer.torch.State(torch.nn.Linear(1, 1)) as state:
    found["a whole bucket"] = bool((gossamer.torch.hook(state, complete).wait() == 1).all())
    found["half a bucket"] = refused(lambda: gossamer.torch.hook(state, half), "14", "7")
found["the stream of a GPU"] = on_a_gpu()

small = torch.nn.Linear(3, 1, bias=False)
with gossamer.torch.State(small, '"nonfinite=pass"') as state:
    model = DistributedDataParallel(small)
    model.register_comm_hook(state, gossamer.torch.hook)
    model(torch.full((3,), rank + 1.0)).square().sum().backward(create_graph=True)
    found["create_graph"] = bool(torch.allclose(small.weight.grad, (1 + 4) * small.weight.sum(), atol=1e-6))
    found["a key in quotes"] = "nonfinite=pass" in state.comm.describe()

with gossamer.torch.Group(small, torch.optim.SGD(small.parameters(), 0.1), '"every=5"') as members:
    found["outer steps by a key in quotes"] = "mixing=mean" in members.comm.describe()

coefficient = torch.full((1,), rank + 1.0, requires_grad=True)
gossamer.torch.Outer(small, optimizer=torch.optim.SGD([*small.parameters(), coefficient], 0.1)).close()
found["a parameter outside the module"] = coefficient.item() == 1

state = gossamer.torch.State(layers)
model = DistributedDataParallel(layers)
model.register_comm_hook(state, gossamer.torch.hook)
for _ in range(2):  # the second step arranges the buckets anew
    model(torch.ones(2, 80)).sum().backward()
dist.barrier()
if rank == 1:
    os._exit(0)
try:
    model(torch.ones(2, 80)).sum().backward()
except gossamer.PeerError as error:
    found["a failed rank"] = error.ranks == (1,) and bool(layers[0].weight.grad.isnan().all())
print(json.dumps(found), flush=True)
os._exit(0)
