"""Makes the calls that send more than tensors by a process group, on three ranks that cannot unpickle."""

import sys

import torch
import torch.distributed as dist

import gossamer.torch
from gossamer._trainers.local_layers import gather
from tests.pickles import no_unpickling

dist.init_process_group(sys.argv[1])
RANK = dist.get_rank()
ISLAND = [dist.new_group(ranks) for ranks in ([0], [1, 2])][RANK > 0]


def meet() -> None:
    with torch.inference_mode():
        comm = gossamer.Comm("", dist.group.WORLD)
    with comm:
        assert comm.allgather(bytes([RANK])) == [b"\0", b"\1", b"\2"]


def take_steps_between_islands() -> None:
    layer = torch.nn.Linear(3, 1, bias=False)
    torch.nn.init.zeros_(layer.weight)
    wrapped = torch.nn.parallel.DistributedDataParallel(layer, process_group=ISLAND)
    with gossamer.torch.Outer(wrapped, "every=2 outer=none") as outer:
        for _ in range(2):
            layer.weight.data += 3 if RANK else 1
            outer.step()
        assert (outer.steps, layer.weight.tolist()) == (2, [[4, 4, 4]])


def layers_of(rank: int) -> dict[str, torch.Tensor]:
    return {
        "head.weight": torch.arange(6.0).view(2, 3).t().bfloat16() + rank,
        "cache": torch.ones(1000 * rank, dtype=torch.bool),
        "count": torch.tensor(rank),
    }


def gather_local_layers() -> None:
    got = gather({"alike": torch.ones(5), **layers_of(RANK)}, saves=RANK != 1)
    torch.testing.assert_close(got, [layers_of(rank) for rank in range(3) if RANK != 1], rtol=0, atol=0)


with no_unpickling():
    meet()
    take_steps_between_islands()
    gather_local_layers()
dist.barrier()
dist.destroy_process_group()
