"""Comm's and Tensor's calls on tensors of PyTorch on a GPU. No call needs the program to wait for the GPU."""

import unittest

import gossamer.horovod.torch as hvd
import torch

import gossamer

from .machine import gpu_of, on_ranks


def calls_on(rank, device):
    """The results of all kinds of calls, in host memory."""
    numbers = iter(range(100))

    def values(*shape, dtype=torch.float32):
        generator = torch.Generator().manual_seed(10 * next(numbers) + rank)
        return (torch.randn(shape, generator=generator) * 9).to(dtype).to(device) + 0

    results = []
    with gossamer.Comm("codec=int8 min_compress=0 node=off timeout=120") as comm:
        tensor = comm.tensor("w", like=values(70, 61))
        results += tensor.allreduce(values(70, 61)), tensor.iallreduce(values(70, 61), "mean").wait()
        results += tensor.residual(values(70, 61)), tensor.broadcast(values(70, 61), 1)
        results.append(comm.tensor("model", shape=9, codec="identity").mix(values(9)))
        results += [values(70, 61), values(70, 61)]
        comm.average([tensor], results[-2:-1], rank + 1)
        comm.iaverage([tensor], results[-1:], rank + 1).wait()
        results.append(comm.allreduce(values(5, dtype=torch.int64), "max", out=values(5, dtype=torch.int64)))
        results += [comm.iallreduce(values(n, dtype=torch.bfloat16), codec="identity").wait() for n in (0, 3)]
        results.append(comm.broadcast(values(2, 3, 4, 5, dtype=torch.int8).permute(0, 2, 3, 1), 1))
        with torch.inference_mode():
            results.append(comm.allreduce(values(3), codec="identity"))
        first, second = (comm.sharded_tensor(name, shape=(4, 3), codec="identity") for name in "ab")
        results.append(first.reduce_scatter(values(4, 3), values(2, 3)))
        both = values(24)  # The shards of two tensors take turns.
        requests = first.iallgather(values(2, 3), both, stride=12), second.iallgather(values(2, 3), both[6:], stride=12)
        results += [each.wait() for each in requests]
    return [each.cpu().tolist() for each in results]


def under_horovod(rank, device):
    hvd.init()
    torch.manual_seed(rank)
    model = torch.nn.Linear(80, 80).to(device)
    hvd.broadcast_parameters(model.state_dict(), 0)
    optimizer = hvd.DistributedOptimizer(torch.optim.SGD(model.parameters(), 0.5), model.named_parameters())
    (model.weight * (rank + 1)).sum().backward()
    model.bias.sum().backward()
    optimizer.step()
    return model.weight.tolist(), hvd.allreduce(model.bias.detach()).tolist()


class Arrays(unittest.TestCase):
    def test_all_calls_give_the_bits_of_host_memory(self):
        for work in calls_on, under_horovod:
            on_host = on_ranks(2, work, "cpu")
            self.assertTrue(on_ranks(2, lambda rank, work=work: work(rank, gpu_of(rank))) == on_host, work.__name__)
