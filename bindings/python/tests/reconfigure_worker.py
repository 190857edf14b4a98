"""Three ranks of the backend, of which rank 0 dies; the others reconfigure in reverse. Argument: a folder."""

import json
import os
import sys

import torch
import torch.distributed as dist

import gossamer.torch

rank = int(os.environ["RANK"])
store = dist.FileStore(f"{sys.argv[1]}/store")
dist.init_process_group("gossamer", store=store, rank=rank, world_size=3, enable_reconfigure=True)


def reconfigure(number: int, ranks: list) -> None:
    store.set(f"handle {number} {rank}", dist._get_reconfigure_handle())
    dist._reconfigure(number, [store.get(f"handle {number} {each}").decode() for each in ranks]).wait()


def sums() -> list:
    floats, integers = torch.full([5000], rank + 1.0), torch.tensor([rank + 1])
    dist.all_reduce(floats)
    dist.all_reduce(integers)
    return [dist.get_rank(), dist.get_world_size(), *floats.unique().tolist(), int(integers)]


reconfigure(1, [0, 1, 2])
found = {"supported": dist._supports_reconfigure(), "before": sums()}
store.set(f"summed {rank}", "")
if rank == 0:
    store.wait(["summed 1", "summed 2"])
    os._exit(0)
try:
    sums()
except gossamer.PeerError as error:
    found["error"] = "rank 0" in str(error)
reconfigure(2, [2, 1])
found["after"] = sums()
found["taken"] = dist.group.WORLD.taken
dist.destroy_process_group()
print(json.dumps(found))
