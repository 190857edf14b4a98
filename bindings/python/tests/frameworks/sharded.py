"""ShardedState on two hosts of two ranks, against PyTorch's own hybrid sharding."""

import io
import shutil
import tempfile
import unittest
import warnings
from unittest import mock

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch import nn
from torch.distributed.algorithms._checkpoint.checkpoint_wrapper import checkpoint_wrapper
from torch.distributed.checkpoint.state_dict import get_model_state_dict, get_state_dict, set_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import FSDPModule, MixedPrecisionPolicy, fully_shard

import gossamer.torch
from gossamer._core.states import is_state
from gossamer.torch import ShardedState

dist.init_process_group("gloo")
RANK = dist.get_rank()
MESH = init_device_mesh("cpu", (2, 2), mesh_dim_names=("hosts", "gpus"))
TAKES_TWO_DIMENSIONS = hasattr(FSDPModule, "set_custom_all_reduce")


def tearDownModule():
    dist.barrier()
    dist.destroy_process_group()


class Net(nn.Module):
    """No size divides evenly. `own` comes first among the parameters, and last in FSDP's buffer."""

    def __init__(self, spare=False, seed=3):
        super().__init__()
        torch.manual_seed(seed)
        self.own = nn.Parameter(torch.randn(97, 45) / 10)
        self.a, self.b, self.c = nn.Linear(33, 131), nn.Linear(131, 61), nn.Linear(61, 97)
        self.spare = nn.Linear(97, 45) if spare else None

    def forward(self, x, with_spare=False):
        y = self.c(self.b(self.a(x).tanh()).tanh()).tanh()
        return y @ self.own + (self.spare(y) if with_spare else 0)


def everybodys(value):
    values = [None] * 4
    dist.all_gather_object(values, value)
    return values


class Training:
    """config None: PyTorch's own."""

    def __init__(self, config, by_hook=False, mesh=MESH, net=None, grouped=False, **sharding):
        self.net = net or Net()
        inner = mesh["gpus"] if by_hook and config else mesh
        fully_shard([self.net.b, self.net.c] if grouped else self.net.b, mesh=inner, **sharding)
        fully_shard(self.net, mesh=inner, **sharding)
        self.state = config and ShardedState(self.net, config, mesh["hosts"].get_group() if by_hook else None)
        self.optimiser = torch.optim.Adam(self.net.parameters(), lr=1e-2)

    def backward(self, seed, samples=16, factor=1.0, **options):
        random = torch.Generator().manual_seed(100 * seed + RANK)
        x, y = torch.randn(samples, 33, generator=random), torch.randn(samples, 45, generator=random)
        loss = (self.net(x, **options).float() - y).square().mean()
        (loss * factor).backward()
        return loss.item()

    def losses(self, steps=range(4), passes=1, before_pass=None, clips=False, uses_spare=False):
        losses = []
        for step in steps:
            for each in range(passes):
                if before_pass:
                    getattr(self.net, before_pass)(each + 1 == passes)
                losses.append(self.backward(step * passes + each, with_spare=uses_spare and step % 2 == 0))
            if clips:
                nn.utils.clip_grad_norm_(self.net.parameters(), 0.05)
            self.optimiser.step()
            self.optimiser.zero_grad()
        return losses

    def gradients(self):
        return {name: each.grad.full_tensor() for name, each in self.net.named_parameters()}


class Cases:
    by_hook = None

    def training(self, config, **options):
        training = Training(config, self.by_hook, **options)
        if training.state:
            self.addCleanup(training.state.close)
        return training

    def expect_as_pytorch(self, make=dict, prepare=lambda net: None, **loop):
        theirs, ours = self.training(None, **make()), self.training("codec=identity", **make())
        prepare(theirs.net)
        prepare(ours.net)
        self.assertEqual(theirs.losses(**loop), ours.losses(**loop))
        self.assertGreater(ours.state.stats().bytes_sent, 0)
        return ours

    def test_plain_and_clipped(self):
        self.expect_as_pytorch()
        self.expect_as_pytorch(clips=True)

    def test_accumulation(self):
        each = self.expect_as_pytorch(passes=3).state._tensors["own"].stats().dense_bytes
        once = self.expect_as_pytorch(passes=3, before_pass="set_requires_gradient_sync").state._tensors["own"]
        self.assertEqual(each, 3 * once.stats().dense_bytes)

    def test_accumulation_within_hosts(self):
        loop = {"passes": 3, "before_pass": "set_requires_all_reduce"}
        if self.by_hook:  # which is called in every pass, and so adds in another order
            theirs, ours = self.training(None).losses(**loop), self.training("codec=identity").losses(**loop)
            torch.testing.assert_close(torch.tensor(ours), torch.tensor(theirs))
        else:
            self.expect_as_pytorch(**loop)

    def test_mixed_precision(self):
        for types in (torch.bfloat16, torch.float32), (torch.bfloat16, torch.bfloat16), (torch.bfloat16, None):
            self.expect_as_pytorch(lambda: {"mp_policy": MixedPrecisionPolicy(*types)})

    def test_float16_is_divided_once(self):
        policy = MixedPrecisionPolicy(torch.float16, torch.float16)
        theirs, ours = self.training(None, mp_policy=policy), self.training("codec=identity", mp_policy=policy)
        for training in theirs, ours:
            training.backward(0, factor=1024)
        torch.testing.assert_close(ours.gradients(), theirs.gradients(), rtol=2**-10, atol=2**-22)

    def sharded(self, net):
        return fully_shard(net, mesh=MESH["gpus"] if self.by_hook else MESH)

    def state_of(self, net, config="", **options):
        state = ShardedState(net, config, MESH["hosts"].get_group() if self.by_hook else None, **options)
        self.addCleanup(state.close)
        return state

    def test_a_divide_factor_stands_for_all_ranks(self):
        def divide(net):
            for part in net, net.b:
                part.set_gradient_divide_factor(2.0)  # the ranks of a host, for which Gloo needs no PREMUL_SUM

        theirs, ours = self.training(None), self.training("codec=identity")
        for training in theirs, ours:
            divide(training.net)
            training.backward(0)
        torch.testing.assert_close(ours.gradients(), theirs.gradients())

    def test_layers_that_thaw_later(self):
        theirs, ours = self.training(None), self.training("codec=identity")
        for training in theirs, ours:
            training.net.c.requires_grad_(False)
            training.losses(range(1))
            training.net.c.requires_grad_(True)
        self.assertEqual(theirs.losses(), ours.losses())

    def test_a_parameter_that_is_replaced_after_fully_shard(self):
        torch.manual_seed(0)
        theirs, ours = fully_shard(nn.Linear(64, 64), mesh=MESH), self.sharded(nn.Linear(64, 64))
        for net in theirs, ours:
            net.weight = nn.Parameter(net.weight.detach() * 2)
        self.state_of(ours)
        for net in theirs, ours:
            net(torch.ones(64) * RANK).sum().backward()
        self.assertTrue(torch.equal(ours.weight.grad.to_local(), theirs.weight.grad.to_local()))

    def test_names_are_those_of_the_checkpoint_with_and_without_wrappers(self):
        raw = "0._checkpoint_wrapped_module.weight"
        for pattern in "0.weight", raw:
            torch.manual_seed(0)
            net = self.sharded(nn.Sequential(checkpoint_wrapper(nn.Linear(128, 128, bias=False))))
            state = self.state_of(net, "codec=identity", codecs={pattern: "topk:ratio=0.01"})
            net(torch.ones(128, requires_grad=True)).sum().backward()
            self.assertEqual(list(state.residuals()), list(get_model_state_dict(net)))
            self.assertTrue(state.residuals()["0.weight"].to_local().any())
            folder, saved = self.folder(), {raw: state.residuals()["0.weight"]}  # as earlier versions named it
            dcp.save({"residuals": saved}, checkpoint_id=folder)
            state.load_residuals({raw: saved[raw] * 0})
            loaded = state.residuals()
            self.assertFalse(loaded["0.weight"].to_local().any())
            dcp.load({"residuals": loaded}, checkpoint_id=folder)
            state.load_residuals(loaded)
            self.assertTrue(torch.equal(state.residuals()["0.weight"].to_local(), saved[raw].to_local()))

    def test_a_state_before_the_first_step_loads_with_weights_only(self):
        state, file = self.training("codec=int8").state, io.BytesIO()
        torch.save(state.state_dict(), file)
        file.seek(0)
        state.load_state_dict(torch.load(file, weights_only=True))

    def test_unused_parameters(self):
        with self.assertWarnsRegex(UserWarning, "no gradient"):
            self.expect_as_pytorch(lambda: {"net": Net(spare=True)}, uses_spare=True)
        if hasattr(FSDPModule, "set_reduce_scatter_unused_params"):
            with warnings.catch_warnings():
                warnings.filterwarnings("error", "some parameters")
                self.expect_as_pytorch(
                    lambda: {"net": Net(spare=True)},
                    lambda net: net.set_reduce_scatter_unused_params(True),
                    uses_spare=True,
                )

    def test_compiled(self):
        self.expect_as_pytorch(prepare=lambda net: net.compile(backend="aot_eager"))

    def test_matrices_are_cut_where_they_begin(self):
        """One sample on each of four ranks makes gradients of rank 4, which powersgd then sends whole."""

        def frozen():
            net = Net()
            net.a.weight.requires_grad_(False)
            return {"net": net}

        for make in dict, frozen, lambda: {"grouped": True}:
            theirs, ours = self.training(None, **make()), self.training("codec=powersgd:rank=4", **make())
            for training in theirs, ours:
                training.backward(0, samples=1)
            for (name, mine), own in zip(ours.net.named_parameters(), theirs.net.parameters()):
                if mine.requires_grad:
                    error = (mine.grad.to_local() - own.grad.to_local()).norm() / own.grad.to_local().norm()
                    self.assertLess(max(everybodys(float(error))), 1e-3, name)
            self.assertLess(2 * ours.state.stats().bytes_sent, ours.state.stats().dense_bytes)

    def test_hosts_keep_the_same_bits_under_int8(self):
        training = self.training("codec=int8")
        training.losses()
        shards = everybodys([each.to_local().tolist() for each in training.net.parameters()])
        self.assertTrue(shards[:2] == shards[2:])
        self.assertLess(3 * training.state.stats().bytes_sent, training.state.stats().dense_bytes)

    def test_nan_on_one_rank_is_nan_on_all_and_in_no_residual(self):
        training = self.training("codec=topk:ratio=0.05")
        training.backward(0, factor=float("nan") if RANK == 1 else 1)
        self.assertTrue(training.net.own.grad.to_local().isnan().all())
        training.optimiser.zero_grad()
        training.backward(1)
        self.assertTrue(all(each.isfinite().all() for each in training.gradients().values()))

    def folder(self):
        folder = everybodys(tempfile.mkdtemp() if RANK == 0 else None)[0]
        self.addCleanup(lambda: (dist.barrier(), RANK == 0 and shutil.rmtree(folder)))
        return folder

    def test_the_same_ranks_resume_to_the_bit(self):
        def checkpoint(training):
            model, optimiser = get_state_dict(training.net, training.optimiser)
            return {"model": model, "optimiser": optimiser, "codecs": training.state.state_dict()}

        folder, first = self.folder(), self.training("codec=powersgd:rank=2")
        first.losses(range(3))
        dcp.save(checkpoint(first), checkpoint_id=folder)
        second = self.training("codec=powersgd:rank=2")
        loaded = checkpoint(second)
        dcp.load(loaded, checkpoint_id=folder)
        set_state_dict(
            second.net, second.optimiser, model_state_dict=loaded["model"], optim_state_dict=loaded["optimiser"]
        )
        second.state.load_state_dict(loaded["codecs"])
        self.assertEqual(second.losses(range(3, 6)), first.losses(range(3, 6)))
        with self.assertRaisesRegex(gossamer.ArgumentError, "rank 0 of 8.*load_residuals"):
            second.state.load_state_dict({"rank 0 of 8": {}})

    def test_other_ranks_send_what_was_kept_back(self):
        """What two hosts have sent and what four hosts send later, without new gradients, is the exact gradient."""
        folder, exact, first = self.folder(), self.training(None), self.training("codec=topk:ratio=0.05")
        for training in exact, first:
            training.backward(0)
        dcp.save(first.state.residuals(), checkpoint_id=folder)
        mesh = init_device_mesh("cpu", (4, 1), mesh_dim_names=("hosts", "gpus"))
        second = self.training("codec=topk:ratio=0.5", mesh=mesh)
        loaded = second.state.residuals()
        dcp.load(loaded, checkpoint_id=folder)
        second.state.load_residuals(loaded)
        second.backward(0, factor=0)
        sent, later, kept, whole = first.gradients(), second.gradients(), second.state.residuals(), exact.gradients()
        self.assertEqual(sorted(kept), ["a.weight", "b.weight", "c.weight", "own"])
        for name in kept:
            self.assertGreater(later[name].norm(), whole[name].norm() / 4, name)
            torch.testing.assert_close(sent[name] + later[name] + kept[name].full_tensor(), whole[name])

    def test_residuals_of_shards_that_never_get_a_tensor_do_not_block_checkpoints(self):
        training = self.training("codec=int8", net=Net(spare=True))
        training.state.load_residuals(training.state.residuals())
        with self.assertWarnsRegex(UserWarning, "no gradient"):
            training.backward(0)
        (saved,) = training.state.state_dict().values()
        self.assertEqual([name for name, state in saved.items() if is_state(state)], ["b.weight"])

    def test_hosts_with_different_models_are_told(self):
        training = self.training("codec=int8", net=Net(seed=RANK // 2))
        with self.assertRaisesRegex(gossamer.ArgumentError, r"hosts \[1\] have other weights"):
            training.backward(0)

    def test_frozen_weights_that_differ_are_named(self):
        net = Net()
        net.c.weight.requires_grad_(False)[:, -1] += RANK // 2
        with self.assertRaisesRegex(gossamer.ArgumentError, r"hosts \[1\] .* first in 'c.weight'"):
            self.training("codec=int8", net=net).backward(0)

    def test_weights_that_come_apart_later_are_named(self):
        training = self.training("codec=int8")
        training.losses(range(1))
        training.net.a.bias.detach().to_local()[-1] += RANK // 2
        soon = mock.patch("gossamer._torch.sharded.EVERY_STEPS", 3)
        with soon, self.assertRaisesRegex(ValueError, "first in 'a.bias'"):
            training.losses()

    def test_hosts_in_different_calls_are_told_at_once(self):
        torch.manual_seed(0)
        net = self.sharded(nn.Linear(128, 128))
        state = self.state_of(net, "codec=int8")
        net(torch.ones(128)).sum().backward()
        with self.assertRaisesRegex(gossamer.Error, "host 0 is in the backward pass.*host 1 is in residuals"):
            state.residuals() if RANK >= 2 else net(torch.ones(128)).sum().backward()

    def test_a_key_of_outer_steps_is_refused(self):
        with self.assertRaisesRegex(gossamer.ArgumentError, "every=30 is for outer steps"):
            ShardedState(Net(), "every=30")

    def test_a_second_state_is_refused(self):
        with self.assertRaisesRegex(gossamer.ArgumentError, "averaged twice"):
            ShardedState(self.training("codec=int8").net)

    def test_a_host_that_skips_a_step_is_named(self):
        training = self.training("codec=int8")
        training.backward(0)
        if RANK >= 2:
            training.state.close()
        else:
            with self.assertRaisesRegex(gossamer.PeerError, "rank 1"):
                training.backward(1)


class ByHook(Cases, unittest.TestCase):
    by_hook = True

    def test_a_layer_that_is_sharded_after_the_state_is_refused(self):
        training = self.training("codec=int8")
        training.net.spare = self.sharded(nn.Linear(97, 45))
        with self.assertRaisesRegex(gossamer.ArgumentError, "'spare' was sharded after"):
            training.backward(0, with_spare=True)


if TAKES_TWO_DIMENSIONS:

    class InPlaceOfTheAllReduce(Cases, unittest.TestCase):
        by_hook = False


class Meshes(unittest.TestCase):
    def expect_refusal(self, words, mesh, group):
        with self.assertRaisesRegex(gossamer.ArgumentError, words):
            ShardedState(fully_shard(Net(), mesh=mesh) if mesh else Net(), "", group)

    def test_what_would_average_nothing_twice_or_other_shards_is_refused(self):
        self.expect_refusal("not sharded", None, None)
        self.expect_refusal("one dimension", MESH["gpus"], None)
        self.expect_refusal("by itself", MESH, MESH["hosts"].get_group())
        self.expect_refusal("different shards", MESH["gpus"], dist.group.WORLD)
        if not TAKES_TWO_DIMENSIONS:
            self.expect_refusal("to itself.*get_group", MESH, None)
