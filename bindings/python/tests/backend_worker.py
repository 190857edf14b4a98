"""Uses the backend "gossamer" as a program that knows nothing of it. Prints what the test wants to know, as JSON."""

import json
import os
from datetime import timedelta
from unittest import mock

import torch
import torch.distributed as dist

import gossamer.torch  # noqa: F401  PyTorch 2.5 needs this only where the package is not installed

dist.init_process_group("gossamer")
rank, size = dist.get_rank(), dist.get_world_size()
group = dist.group.WORLD
if not hasattr(group, "taken"):  # since PyTorch 2.14 a group has backends that Python has made
    group = group._get_backend(torch.device("cpu"))
    group = getattr(group, "wrapped_pg", group)
found = {}


def check(name, tensor, expected):
    found[name] = bool((tensor == expected).all())


def in_backward(call):
    """Only there the backend compresses."""
    results, leaf = [], torch.ones(1, requires_grad=True)
    leaf.register_hook(lambda _: results.append(call()))
    leaf.backward(torch.ones(1))
    return results[0]


total = size * (size + 1) // 2
for name, dtype in (("float32", torch.float32), ("float64", torch.float64), ("bfloat16", torch.bfloat16)):
    tensor = torch.full((5, 7), rank + 1.0, dtype=dtype)
    dist.all_reduce(tensor)
    check(name, tensor, total)
columns = torch.full((4, 4), rank + 1.0)
dist.all_reduce(columns[:, ::2])
check("not contiguous", columns, torch.tensor([total, rank + 1.0] * 2))
works = [dist.all_reduce(torch.full((1000,), rank + 1.0), async_op=True) for _ in range(20)]
found["asynchronous"] = all(work.wait() and bool((work.get_future().value()[0] == total).all()) for work in works)
found["taken"] = group.taken
work = dist.all_reduce(torch.ones(3), async_op=True)
found["a wait with a timeout"] = work.wait(timedelta(seconds=60)) and work.is_completed()
found["result"] = bool((work.result()[0] == size).all())
if os.environ.get("TORCH_DISTRIBUTED_DEBUG") != "DETAIL":  # whose checks wait for all ranks before a call begins
    if rank > 0:
        dist.recv(torch.ones(1), 0)  # so that the all-reduce of rank 0 cannot end before
    late = dist.all_reduce(torch.ones(3), async_op=True)
    if rank == 0:
        try:
            late.wait(timedelta(milliseconds=10))
            found["a timeout"] = False
        except RuntimeError as error:
            found["a timeout"] = "0.01 s" in str(error)
        for other in range(1, size):
            dist.send(torch.ones(1), other)
    late.wait()
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(4, 2, bias=False))
model(torch.full((3, 4), rank + 1.0)).sum().backward()
check("DistributedDataParallel", model.module.weight.grad, 3 * total / size)

# Gloo is the oracle. It also makes the products, and all reductions of the narrow integers.
gloo, left = dist.new_group(backend="gloo"), group.left
for dtype in torch.int32, torch.int64, torch.float32, torch.float64, torch.int8, torch.uint8:
    for op in "SUM", "MIN", "MAX", "PRODUCT":
        ours = torch.randint(-99, 99, (9, 4), generator=torch.Generator().manual_seed(rank)).to(dtype)
        ours += 2**55 if dtype == torch.int64 else 0
        theirs = ours.clone()
        dist.all_reduce(ours, getattr(dist.ReduceOp, op))
        dist.all_reduce(theirs, getattr(dist.ReduceOp, op), gloo)
        check(f"{op} of {dtype}", ours, theirs)
found["left"] = group.left - left

with torch.inference_mode():
    transposed = torch.full((2, 4), rank + 1.0).t()
    dist.all_reduce(transposed)
check("under inference_mode", transposed, total)
for dtype in torch.int8, torch.int64:
    integers = torch.tensor([100 + rank, -100 - rank], dtype=dtype)
    dist.all_reduce(integers, op=dist.ReduceOp.AVG)
    check(f"a mean of {dtype}", integers, torch.tensor([1, -1]) * (100 + (size - 1) // 2))

# PyTorch has renamed the calls on one flat tensor.
scatter = getattr(dist, "reduce_scatter_single", None) or dist.reduce_scatter_tensor
gather = getattr(dist, "all_gather_single", None) or dist.all_gather_into_tensor
taken = group.taken
rows = torch.arange(6.0 * size).view(2 * size, 3)
own = torch.empty(3, 2).t()
scatter(own, rows * (rank + 1))
check("reduce_scatter_tensor", own, total * rows[2 * rank : 2 * rank + 2])
wholes = [torch.empty(2 * size, 3) for _ in range(9)]
for work in [gather(whole, own.contiguous() + i, async_op=True) for i, whole in enumerate(wholes)]:
    work.wait()
check("all_gather_into_tensor", torch.stack(wholes), total * rows + torch.arange(9.0).view(9, 1, 1))
in_place = rows * size
scatter(in_place[:2], in_place, op=dist.ReduceOp.SUM)
check("a shard in the place of another", in_place[:2], size * size * rows[2 * rank : 2 * rank + 2])
unequal = torch.empty(rank, dtype=torch.float64)
dist.reduce_scatter(unequal, [torch.full((n,), 1.0 * size, dtype=torch.float64) for n in range(size)])
check("reduce_scatter", unequal, size * size)
found["sharded calls"] = group.taken - taken == 12
if os.environ.get("TORCH_DISTRIBUTED_DEBUG") != "DETAIL":
    if rank > 0:
        dist.recv(torch.ones(1), 0)  # so that rank 0 must not block in its call
    halves = torch.empty(7), torch.empty(7 * size)
    first = scatter(halves[0], torch.ones(7 * size), async_op=True)
    both = first.get_future().then(lambda _: gather(halves[1], halves[0]))
    for other in range(1, size if rank == 0 else 0):
        dist.send(torch.ones(1), other)
    both.wait()
    check("an all-gather in the callback of a reduce-scatter", halves[1], size)

everybodys = [torch.zeros(2) for _ in range(size)]
dist.all_gather(everybodys, torch.full((2,), float(rank)))
check("all_gather", torch.stack(everybodys).sum(), total - size + total - size)
model = torch.full((3,), float(rank))
dist.broadcast(model, 1)
check("broadcast", model, 1)
dist.barrier()
odd = dist.new_group([0, 1])
if rank < 2:
    pair = torch.ones(2)
    dist.all_reduce(pair, group=odd)
    check("a smaller group", pair, 2)
with mock.patch.dict(os.environ, GOSSAMER_CODEC="int8"):
    compressed = dist.new_group()
for dtype, op, wanted in (
    (torch.int64, dist.ReduceOp.SUM, total),
    (torch.float32, dist.ReduceOp.MAX, size),
    (torch.int32, dist.ReduceOp.MIN, 1),
):
    exact = torch.arange(50000, dtype=dtype) * (rank + 1)
    in_backward(lambda: dist.all_reduce(exact, op, compressed))  # noqa: B023
    check(f"{dtype} under a codec", exact, torch.arange(50000) * wanted)


def is_compressed(result, exact):
    """int8 has errors of about a hundredth of the largest value. The sums of these integers are exact without it."""
    return 0.01 < float((result - exact).abs().max()) < 0.03 * float(exact.abs().max())


with mock.patch.dict(os.environ, GOSSAMER_CODEC="int8", GOSSAMER_NODE="off"):
    lossy = dist.new_group()
everybodys = torch.randint(-999, 999, (size, 6 << 12), generator=torch.Generator().manual_seed(1)).float()
mine, sums = everybodys[rank], everybodys.sum(0)
first, second = mine.clone(), mine.clone()
in_backward(lambda: dist.all_reduce_coalesced([first, second], group=lossy))
found["coalesced sums are compressed"] = is_compressed(first, sums) and is_compressed(second, sums)
reduced = mine.clone()
in_backward(lambda: dist.reduce(reduced, 1, group=lossy))
found["reduce is compressed"] = is_compressed(reduced, sums) if rank == 1 else torch.equal(reduced, mine)
twice = torch.full((4, 4), rank + 1.0)
dist.all_reduce_coalesced([twice, twice.t()[:2]])
check("coalesced tensors that overlap", twice, total)
integers = [torch.tensor([size * rank]), torch.tensor([-size * rank, 0])]
dist.all_reduce_coalesced(integers, dist.ReduceOp.AVG)
check("coalesced means of integers", torch.cat(integers), torch.tensor([1, -1, 0]) * (total - size))
if hasattr(dist, "DeviceMesh"):
    from torch.distributed.tensor import DTensor, Partial, Shard

    def scattered(local, of_group, op="sum"):
        mesh = dist.DeviceMesh.from_group(of_group, "cpu")
        return DTensor.from_local(local.clone(), mesh, [Partial(op)]).redistribute(mesh, [Shard(0)]).to_local()

    gradients = in_backward(lambda: scattered(mine, lossy))
    found["a DTensor's gradients are compressed"] = is_compressed(gradients, sums.chunk(size)[rank])
    check("a DTensor's other sums", scattered(mine, lossy), sums.chunk(size)[rank])
    check("a DTensor's uneven shards", scattered(mine[:7], dist.group.WORLD), sums[:7].chunk(size)[rank])
    maxima = torch.empty(len(mine) // size)
    scatter(maxima, mine.clone(), dist.ReduceOp.MAX, gloo)
    check("a DTensor's maxima are Gloo's", scattered(mine, lossy, "max"), maxima)
    check("a DTensor's integers", scattered(mine.long(), lossy), sums.chunk(size)[rank])

summed, gathered = torch.ones(1 << 20), torch.zeros(size * 200_001)
dist.all_reduce(summed, async_op=True)
gather(gathered, torch.ones(200_001), async_op=True)
dist.barrier()
found["a barrier waits for earlier calls"] = float(gathered[-1]) == 1 and float(summed[-1]) == size
if os.environ.get("TORCH_DISTRIBUTED_DEBUG") != "DETAIL":
    if rank > 0:
        dist.recv(torch.ones(1), 0)  # so that rank 0 must not block in its barrier
    meeting = dist.barrier(async_op=True)
    for other in range(1, size if rank == 0 else 0):
        dist.send(torch.ones(1), other)
    meeting.wait()
    dist.all_reduce(torch.ones(1 + rank), group=lossy, async_op=True)
    try:
        dist.barrier(lossy)
        found["a barrier raises an earlier error"] = False
    except RuntimeError as error:
        found["a barrier raises an earlier error"] = "ranks disagree" in str(error)
if hasattr(dist, "set_timeout"):
    dist.set_timeout(timedelta(seconds=77))
    dist.all_reduce(torch.ones(2))
    found["set_timeout"] = "timeout=77" in group._comm.describe()
if isinstance(group, getattr(torch._C._distributed_c10d, "Backend", ())):
    part = dist.split_group(split_ranks=[[size - 1, 0]])
    if rank in (0, size - 1):
        pair = torch.tensor([rank + 1.0])
        dist.all_reduce(pair, group=part)
        check("split_group", pair, size + 1)
        found["the order of split_group"] = dist.get_rank(part) == (rank == 0)
print(json.dumps(found))
dist.destroy_process_group()
