"""FSDP2 with ShardedState on GPUs."""

import unittest

import torch
import torch.distributed as dist
from tests.forks import CONTEXT
from tests.ranks import HANG_SECONDS
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import MixedPrecisionPolicy, fully_shard

import gossamer.torch

from .machine import IS_SIMULATED, Counts, contexts, ends_by_ctrl_c, join, needs_gpus, on_ranks, show


def network():
    torch.manual_seed(0)
    return torch.nn.Sequential(torch.nn.Linear(97, 131), torch.nn.Tanh(), torch.nn.Linear(131, 97))


def loss_of(model, rank, step, device="cpu"):
    inputs = torch.randn(4, 97, generator=torch.Generator().manual_seed(10 * step + rank))
    return model(inputs.to(device)).float().square().mean()


def sharded(rank, hosts, config, by_hook=False, reduce_dtype=None):
    join(rank)
    mesh = init_device_mesh("cuda", (hosts, dist.get_world_size() // hosts), mesh_dim_names=("hosts", "gpus"))
    model = network().cuda()
    for each in model[0], model[2], model:
        fully_shard(each, mesh=mesh["gpus"] if by_hook else mesh, mp_policy=MixedPrecisionPolicy(None, reduce_dtype))
    group = mesh["hosts"].get_group() if by_hook else None
    return model, gossamer.torch.ShardedState(model, f"{config} timeout=120", group)


def error_of_gradients(rank, config, by_hook, reduce_dtype, steps_in_hooks):
    """Of two backward passes, whose gradients add up."""
    model, state = sharded(rank, 2, config, by_hook, reduce_dtype)
    size, alone, seen = dist.get_world_size(), network(), {}
    for each in model.parameters() if steps_in_hooks else ():
        each.register_post_accumulate_grad_hook(lambda own: seen.update({id(own): own.grad.clone()}))
    for step in range(2):
        loss_of(model, rank, step, "cuda").backward()
        (sum(loss_of(alone, other, step) for other in range(size)) / size).backward()
    found = [seen.get(id(each), each.grad).full_tensor().cpu().reshape(-1) for each in model.parameters()]
    wanted = torch.cat([each.grad.reshape(-1) for each in alone.parameters()])
    state.close()
    assert contexts() == [rank]
    return float((torch.cat(found) - wanted).norm() / wanted.norm())


class Sharded(unittest.TestCase):
    @needs_gpus(4)
    def test_gradients_are_the_means_over_all_ranks(self):
        for *arguments, allowed in [
            ("codec=identity", False, None, False, 1e-5),
            ("codec=int8", True, torch.bfloat16, False, 0.02),
            ("codec=identity", False, torch.float16, False, 0.005),  # FSDP2 divides after such a sum.
            ("codec=identity", True, None, True, 1e-5),
        ]:
            with self.subTest(arguments):
                self.assertLess(max(on_ranks(4, error_of_gradients, *arguments)), allowed)

    @needs_gpus(2)
    def test_ctrl_c_ends_a_backward_pass_that_waits(self):
        def train(rank, has_ended):
            model, _ = sharded(rank, 2, "codec=int8")
            return ends_by_ctrl_c(rank, loss_of(model, rank, 0, "cuda").backward, has_ended)

        self.assertEqual(on_ranks(2, train, CONTEXT.Event()), [True, True])

    @needs_gpus(2)
    def test_the_backward_pass_waits_for_no_other_host_before_its_end(self):
        def train(rank, has_ended):
            model, state = sharded(rank, 2, "codec=int8")
            counts, waits = [], []
            model.register_forward_hook(lambda *each: each[2].register_hook(begin) and None)

            def begin(_):
                counts.append(Counts() if IS_SIMULATED else None)

            def end(_):
                waits.append(counts[-1]["waits of this thread"] if IS_SIMULATED else 0)
                has_ended[len(waits) - 1].set()

            for step in range(2):
                first = torch.ones(4, 97, device="cuda", requires_grad=True)
                first.register_hook(end)  # Both layers have been reduced when their input gets its gradient.
                loss = model(first).sum()
                assert rank == 0 or has_ended[step].wait(HANG_SECONDS)
                loss.backward()
            state.close()
            return waits

        waits = on_ranks(2, train, [CONTEXT.Event(), CONTEXT.Event()])
        show("host waits in FSDP2's backward pass before its end", waits[0])
        self.assertEqual(waits, [[0, 0], [0, 0]])

    @needs_gpus(2)
    def test_a_backward_pass_after_close_gets_an_error(self):
        def train(rank):
            model, state = sharded(rank, 2, "codec=int8")
            state.close()
            with self.assertRaises(gossamer.Error):
                loss_of(model, rank, 0, "cuda").backward()

        on_ranks(2, train)

    @needs_gpus(2)
    def test_backward_raises_the_error_of_a_sum(self):
        def train(rank):
            model, _ = sharded(rank, 2, "codec=int8")
            model[0].weight.data.to_local().add_(rank)
            try:
                loss_of(model, rank, 0, "cuda").backward()
            except gossamer.ArgumentError as error:
                return str(error)

        for words in on_ranks(2, train):
            self.assertIn("other weights than host 0, first in '0.weight'", words)
