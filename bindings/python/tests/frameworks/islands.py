"""Outer steps between two islands of two ranks. The oracle is one process that trains a plain model for each island."""

import contextlib
import copy
import shutil
import tempfile
import unittest
import warnings

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch import nn
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from torch.nn.parallel import DistributedDataParallel

import gossamer
from gossamer.torch import Group, Outer

dist.init_process_group("gloo")
RANK = dist.get_rank()
MESH = init_device_mesh("cpu", (2, 2), mesh_dim_names=("islands", "gpus"))
REPLICAS = init_device_mesh("cpu", (2, 2, 1), mesh_dim_names=("islands", "replicas", "shards"))["replicas", "shards"]
UNEQUAL = [dist.new_group(ranks) for ranks in ([0, 1, 2], [3])][RANK // 3]
ISLANDS = {"FSDP2": [[0, 1], [2, 3]], "DDP": [[0, 1], [2, 3]], "hybrid": [[0, 1], [2, 3]], "unequal": [[0, 1, 2], [3]]}
EVERY = 3
PLAIN = f"every={EVERY} outer=none codec=identity node=off"
NESTEROV = f"every={EVERY} outer=nesterov codec=identity"


def tearDownModule():
    dist.barrier()
    dist.destroy_process_group()


class Net(nn.Module):
    """No size divides evenly, and the second rank's shard of the last layer is empty."""

    def __init__(self, seed):
        super().__init__()
        torch.manual_seed(seed)
        self.a, self.b, self.c = nn.Linear(33, 131), nn.Linear(131, 61), nn.Linear(61, 1)
        self.frozen = nn.Parameter(torch.randn(33), requires_grad=False)
        self.double()

    def forward(self, step, rank):
        x = torch.randn(5, 33, dtype=torch.float64, generator=torch.Generator().manual_seed(4 * step + rank))
        return (self.c(self.b(self.a(x + self.frozen).tanh()).tanh()) - x[:, :1]).square().mean()


def sgd(net):
    return torch.optim.SGD(net.parameters(), lr=0.05)


def adamw(net):
    return torch.optim.AdamW(net.parameters(), lr=0.01)


@contextlib.contextmanager
def warnings_of_gossamer():
    """The list is filled at the end."""
    texts = []
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        yield texts
    texts += [str(each.message) for each in said if "gossamer:" in str(each.message)]


def oracle(islands, steps):
    nets = [Net(0) for _ in islands]
    for step in range(steps):
        for net, ranks in zip(nets, islands):
            net.zero_grad()
            (sum(net(step, rank) for rank in ranks) / len(ranks)).backward()
            sgd(net).step()
        if (step + 1) % EVERY == 0 or step + 1 == steps:
            for alike in zip(*(net.parameters() for net in nets)):
                mean = sum(each.data for each in alike) / len(alike)
                for each in alike:
                    each.data.copy_(mean)
    return torch.cat([each.detach().flatten() for each in nets[0].parameters()])


def everybodys(value):
    values = [None] * 4
    dist.all_gather_object(values, value)
    return values


class Training(contextlib.AbstractContextManager):
    def __init__(self, way, config=PLAIN, group=None, optimiser=sgd, mesh=MESH):
        self.net = self.wrapped = Net(seed=RANK // len(ISLANDS[way][0]) if mesh is MESH else 0)
        if way in ("DDP", "unequal"):
            ranks = mesh["gpus"].get_group() if way == "DDP" else UNEQUAL
            self.wrapped = DistributedDataParallel(self.net, process_group=ranks)
        else:
            for each in self.net.b, self.net:
                fully_shard(each, mesh=mesh["gpus"] if way == "FSDP2" else REPLICAS)
        self.optimizer = optimiser(self.net)
        self.outer = Outer(self.wrapped, config, group, optimizer=self.optimizer)

    def train(self, stop):
        for step in range(self.outer.steps, stop):
            self.optimizer.zero_grad()
            self.wrapped(step, RANK).backward()
            self.optimizer.step()
            if step == 2 * EVERY - 1:
                with torch.no_grad():  # FSDP2 then has gathered parameters in the module.
                    self.net(step, RANK)
            self.outer.step()
        self.outer.flush()
        parts = [each.full_tensor() if hasattr(each, "full_tensor") else each for each in self.net.parameters()]
        return torch.cat([each.detach().flatten() for each in parts])

    def moments(self):
        """This rank's shards."""
        found = [state[name] for state in self.optimizer.state.values() for name in ("exp_avg", "exp_avg_sq")]
        return [each.to_local() if hasattr(each, "to_local") else each for each in found]

    def use_checkpoint(self, call, folder):
        """As the manual says. call: dcp.save or dcp.load."""
        self.optimizer.zero_grad()
        weights, moments = get_state_dict(self.net, self.optimizer)
        call({"model": weights, "optimizer": moments, "outer": self.outer}, checkpoint_id=folder)
        if call is dcp.load:
            set_state_dict(self.net, self.optimizer, model_state_dict=weights, optim_state_dict=moments)

    def __exit__(self, *_):
        self.outer.close()


class Islands(unittest.TestCase):
    def expect_alike(self, weights):
        self.assertTrue(all(torch.equal(each, weights) for each in everybodys(weights)))

    def test_end_as_plain_models_do_and_each_shard_travels_once(self):
        for way, islands in ISLANDS.items():
            with self.subTest(way), Training(way) as training:
                before = training.outer.stats().bytes_sent
                weights = training.train(11)
                sent = sum(everybodys(training.outer.stats().bytes_sent - before))
                self.expect_alike(weights)
                self.assertLess(float((weights - oracle(islands, 11)).abs().max()), 1e-13)
                # In each of four exchanges each island sends as many bytes as the model has.
                self.assertAlmostEqual(sent / (4 * 2 * 8 * len(weights)), 1, delta=0.05)

    def test_the_program_may_name_the_ranks_with_its_shard(self):
        with Training("FSDP2", group=MESH["islands"].get_group()) as training:
            self.assertLess(float((training.train(7) - oracle(ISLANDS["FSDP2"], 7)).abs().max()), 1e-13)

    def test_take_the_default_steps_of_single_ranks_that_have_an_islands_data(self):
        for keys in "", "fragments=3 late=1":
            config = f"every={EVERY} codec=int4 node=off {keys}"
            with Outer(net := Net(0), config, MESH["islands"].get_group()) as outer:
                for step in range(20):
                    net.zero_grad()
                    (sum(net(step, rank) for rank in ISLANDS["DDP"][RANK // 2]) / 2).backward()
                    sgd(net).step()
                    outer.step()
                outer.flush()
            wanted = torch.cat([each.detach().flatten() for each in net.parameters()])
            for way in "DDP", "hybrid":
                with self.subTest((way, keys)), Training(way, config) as training:
                    self.expect_alike(weights := training.train(20))
                    self.assertLess(float((weights - wanted).abs().max()), 1e-6)

    def test_shards_that_are_flattened_apart_learn_about_as_much_as_the_whole_model(self):
        def learnt(way, keys):
            with Training(way, f"every={EVERY} codec=int4 node=off {keys}") as training:
                losses = []
                for stop in 0, 60:
                    self.expect_alike(training.train(stop))
                    with torch.no_grad():
                        losses.append(sum(float(training.net(step, 0)) for step in range(1000, 1040)))
            return 1 - losses[1] / losses[0]

        for keys in "", "fragments=3 late=1":
            whole = learnt("DDP", keys)
            self.assertGreater(whole, 0)
            self.assertGreater(learnt("FSDP2", keys), 0.9 * whole, keys)

    def test_resume_from_a_distributed_checkpoint(self):
        for way in "FSDP2", "DDP", "hybrid":
            folder = everybodys(tempfile.mkdtemp() if RANK == 0 else None)[0]
            config = f"{NESTEROV} node=off"
            with Training(way, config) as training:
                training.train(7)
                dcp.save({"model": training.net, "outer": training.outer}, checkpoint_id=folder)
                wanted = training.train(14)
            with Training(way, config) as training:
                dcp.load({"model": training.net}, checkpoint_id=folder)
                dcp.load({"outer": training.outer}, checkpoint_id=folder)
                self.assertEqual(training.outer.steps, 7)
                self.assertLess(float((training.train(14) - wanted).abs().max()), 1e-13, way)
            dist.barrier()
            shutil.rmtree(folder, ignore_errors=True)

    def test_a_distributed_checkpoint_has_all_moments_of_the_first_island(self):
        for way in "FSDP2", "DDP", "hybrid":
            folder = everybodys(tempfile.mkdtemp() if RANK == 0 else None)[0]
            config = f"{NESTEROV} node=off"
            with Training(way, config, optimiser=adamw) as training:
                training.train(7)
                training.use_checkpoint(dcp.save, folder)
                for own, first in zip(training.moments(), everybodys(training.moments())[RANK % 2]):
                    own.copy_(first)
                wanted = training.train(14)
            with warnings_of_gossamer() as said, Training(way, config, optimiser=adamw) as training:
                training.use_checkpoint(dcp.load, folder)
                self.assertLess(float((training.train(14) - wanted).abs().max()), 1e-13, way)
            self.assertEqual(said, [])
            with warnings_of_gossamer() as said, Training(way, config, optimiser=adamw) as training:
                training.use_checkpoint(dcp.load, folder)
                training.moments()[1].zero_()  # as if the second moment were that of another island
                self.assertLess(float((training.train(14) - wanted).abs().max()), 1, way)
            self.assertEqual(["come from different ranks" in each for each in said], [True])
            dist.barrier()
            shutil.rmtree(folder, ignore_errors=True)

    def test_a_state_without_its_weights_is_refused_but_not_weights_that_are_loaded_in_place(self):
        for way in "FSDP2", "DDP":
            with Training(way) as training:
                training.train(7)
                weights, state = copy.deepcopy(training.net.state_dict()), training.outer.state_dict()
            for loads in False, True:
                with Training(way) as training:
                    training.outer.load_state_dict(state)
                    get_state_dict(training.net, training.optimizer)  # makes a step with the learning rate 0
                    for name, each in training.net.state_dict().items() if loads else ():
                        each.copy_(weights[name])
                    if loads:
                        training.train(9)
                    elif way == "FSDP2" or RANK % 2 == 0:  # the ranks that exchange
                        self.assertRaisesRegex(ValueError, "has other weights", training.optimizer.step)

    def test_a_single_island_trains(self):
        mesh = init_device_mesh("cpu", (1, 4), mesh_dim_names=("islands", "gpus"))
        for way in "FSDP2", "DDP":
            with warnings_of_gossamer() as said, Training(way, mesh=mesh) as training:
                self.assertLess(float((training.train(7) - oracle([range(4)], 7)).abs().max()), 1e-13)
            self.assertEqual(said, [])

    def test_a_job_that_has_lost_an_island_resumes(self):
        folder = everybodys(tempfile.mkdtemp() if RANK == 0 else None)[0]
        mesh = init_device_mesh("cpu", (1, 4), mesh_dim_names=("islands", "gpus"))
        config = f"{NESTEROV} node=off"
        with Training("DDP", config) as training:
            saved = training.train(7)
            dcp.save({"model": training.net, "outer": training.outer}, checkpoint_id=folder)
        with warnings_of_gossamer() as said, Training("DDP", config, mesh=mesh) as training:
            dcp.load({"model": training.net, "outer": training.outer}, checkpoint_id=folder)
            self.assertEqual(training.outer.steps, 7)
            self.assertTrue(torch.equal(training.train(7), saved))
            self.expect_alike(training.train(14))
        self.assertEqual(said, [])
        dist.barrier()
        shutil.rmtree(folder, ignore_errors=True)

    def test_a_distributed_checkpoint_of_single_ranks_resumes_on_fewer(self):
        def train(outer, net, stop):
            for step in range(outer.steps, stop):
                net.zero_grad()
                net(step, 0).backward()
                sgd(net).step()
                outer.step()
            outer.flush()
            return torch.cat([each.detach().flatten() for each in net.parameters()])

        folder, config = everybodys(tempfile.mkdtemp() if RANK == 0 else None)[0], f"{NESTEROV} fragments=3"
        with self.assertWarns(RuntimeWarning), Outer(net := Net(0), config) as outer:  # The ranks have the same data.
            train(outer, net, 7)
            dcp.save({"model": net, "outer": outer}, checkpoint_id=folder)
            wanted = train(outer, net, 14)
        with Outer(net := Net(1), config, MESH["gpus"].get_group()) as outer:
            dcp.load({"model": net, "outer": outer}, checkpoint_id=folder)
            self.assertLess(float((train(outer, net, 14) - wanted).abs().max()), 1e-13)
        dist.barrier()
        shutil.rmtree(folder, ignore_errors=True)

    def test_follow_a_load_and_heal_an_island(self):
        for way in "FSDP2", "DDP":
            with self.subTest(way), Training(way, NESTEROV) as training:
                start, state = training.train(0), copy.deepcopy(training.net.state_dict())
                training.train(4)
                training.net.load_state_dict(state)
                self.assertTrue(torch.equal(training.train(4), start))
                with torch.no_grad():
                    training.net.a.weight.mul_(float("nan") if RANK >= 2 else 1)
                self.assertTrue(bool((weights := training.train(9)).isfinite().all()))
                self.expect_alike(weights)

    def test_mistakes_are_named(self):
        def expect_refusal(words, make):
            with self.assertRaisesRegex(gossamer.Error, words):
                make()

        def sharded(mesh):
            return fully_shard(Net(0), mesh=mesh)

        half = Net(0)
        fully_shard(half.b, mesh=MESH["gpus"])
        expect_refusal("'a.weight' is not sharded", lambda: Outer(half))
        expect_refusal("leave period= out", lambda: Outer(sharded(MESH["gpus"]), "every=3 period=1"))
        expect_refusal("shard 1 of 2", lambda: Outer(sharded(MESH["gpus"]), group=dist.group.WORLD))
        net = sharded(MESH["gpus"])
        expect_refusal("FSDP2 has sharded", lambda: Group(net, sgd(net), "every=3"))
