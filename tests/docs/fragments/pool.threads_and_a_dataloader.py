"""Rank 1 trains by the loader of the page, until rank 0 finishes."""

import torch

import gossamer

comm, batches = gossamer.Comm(), []
pool = comm.pool(torch.zeros(3), torch.zeros(()), capacity=100 * comm.rank, stream=True, min_rows=10)


def train(inputs: torch.Tensor, targets: torch.Tensor) -> None:
    assert inputs.shape == (32, 3) and inputs.min() == targets.min() == 1
    batches.append(inputs)
    if len(batches) == 5:
        comm.barrier()


if comm.rank == 1:
    EXAMPLE
else:
    pool.add(torch.ones(10, 3), torch.ones(10))
    pool.deal()
    comm.barrier()
pool.finish()
