"""goss_allreduce_on, followed by a kernel that has not run before, as in the first step of a training."""

import os
import time
import unittest

import torch
from gossamer._core.errors import check
from gossamer._core.library import library

import gossamer

from .machine import gpu_of, nvidia_only, on_ranks

GOSS_MEAN = 1


def first_steps(rank, loading):
    """Returns the distinct values of the model after each step."""
    os.environ["CUDA_MODULE_LOADING"] = loading  # The driver reads the variable when this fork first uses the GPU.
    torch.cuda.set_device(gpu_of(rank))
    models = []
    with gossamer.Comm("timeout=120") as comm, torch.cuda.stream(torch.cuda.Stream()):
        gradient, model = (torch.zeros(5000, device=gpu_of(rank)) for _ in range(2))
        tensor = comm.tensor("w", like=gradient)
        for take_step in lambda: model.sub_(gradient), lambda: model.addcmul_(gradient, gradient):
            gradient.fill_(2 * rank + 1)
            time.sleep(rank)  # Rank 0 launches its kernel while the all-reduce is under way.
            stream = torch.cuda.current_stream().cuda_stream
            check(library.goss_allreduce_on(tensor._handle, gradient.data_ptr(), GOSS_MEAN, stream))
            take_step()
            check(library.goss_tensor_wait(tensor._handle))
            models.append(set(model.tolist()))
    return models


@nvidia_only
class Streams(unittest.TestCase):
    def test_a_first_launch_finds_the_mean(self):
        for loading in "LAZY", "EAGER":
            with self.subTest(loading):
                self.assertEqual(on_ranks(2, first_steps, loading), [[{-2}, {2}]] * 2)
