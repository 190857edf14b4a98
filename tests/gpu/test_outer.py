"""Outer and Group with a model on a GPU."""

import contextlib
import io
import os
import pathlib
import tempfile
import unittest

import slow_network
import torch
from tests.forks import Arrival, Job

import gossamer.torch

from .machine import Counts, contexts, gpu_of, needs_gpus, on_ranks, show, simulated_only


def network(side, layers):
    torch.manual_seed(0)
    return torch.nn.Sequential(*(torch.nn.Linear(side, side) for _ in range(layers)))


def move(model, rank, step):
    """Stands for a step of training, and has the same bits on all devices."""
    generator = torch.Generator().manual_seed(1000 * rank + step)
    for each in model.parameters():
        each.data += (torch.randn(each.shape, generator=generator) / 100).to(each.device)


def weights_of(model):
    return torch.cat([each.detach().reshape(-1) for each in model.parameters()]).cpu()


def with_moves(rank, config, way, devices):
    model = torch.nn.Sequential(*network(24, 3), torch.nn.Conv2d(8, 9, 3).to(memory_format=torch.channels_last))
    model.to(gpu_of(rank) if devices[rank] == "gpu" else "cpu")
    config += " timeout=120"
    if way == "Outer":
        with gossamer.torch.Outer(model, config) as outer:
            for step in range(31):
                move(model, rank, step)
                outer.step()
            before_flush = weights_of(model)
            outer.flush()
    elif way == "Gossip":
        with gossamer.torch.Gossip(model, torch.optim.SGD(model.parameters(), 0), config) as gossip:
            for step in range(7):
                move(model, rank, step)
                gossip.step()
            with gossip.mean_model():
                mean = weights_of(model)
            before_flush = torch.cat([weights_of(model), mean, torch.tensor([gossip.consensus_distance()])])
            gossip.flush()
    else:
        with gossamer.torch.Group(model, torch.optim.SGD(model.parameters(), 0), f"{config} patience=60") as group:
            for step in group.steps(31):
                move(model, rank, step.number)
                before_flush = weights_of(model)
    return before_flush.numpy().tobytes(), weights_of(model).numpy().tobytes()


def train_step(model, optimizer):
    optimizer.zero_grad()
    model(torch.ones(2, model[0].in_features, device=model[0].weight.device)).square().mean().backward()
    optimizer.step()


class OuterSteps(unittest.TestCase):
    def test_ranks_with_and_without_gpus_end_with_the_bits_of_ranks_without(self):
        for way, config in [
            ("Outer", "every=5 codec=int4"),
            ("Outer", "every=6 fragments=3 late=1 codec=int4"),
            ("Outer", "every=6 fragments=3 late=2 outer=nesterov"),
            ("Group", "every=6 fragments=2 late=2 codec=int8"),
            ("Gossip", "late=1"),
            ("Gossip", "codec=int8"),
        ]:
            with self.subTest(way=way, config=config):
                on_host = on_ranks(3, with_moves, config, way, ["cpu"] * 3)
                self.assertTrue(on_ranks(3, with_moves, config, way, ["gpu", "cpu", "gpu"]) == on_host)

    def test_master_weights_on_any_device_get_the_same_bits(self):
        class WithMasters(torch.optim.SGD):
            pass

        def train(rank, device, device_of_masters):
            model = network(80, 2).to(device, torch.bfloat16)
            optimizer = WithMasters(model.parameters(), 0)
            with gossamer.torch.Gossip(model, optimizer, "timeout=120") as gossip:
                masters = torch.nn.ParameterList(each.detach().float() for each in model.parameters())
                masters.to(device_of_masters)
                for step in range(3):
                    move(masters, rank, step)
                    for each, master in zip(model.parameters(), masters):
                        optimizer.state[each]["master"] = master
                        each.data.copy_(master.detach())
                    gossip.step()
            return weights_of(model).tolist(), weights_of(masters).tolist()

        on_host = on_ranks(2, train, "cpu", "cpu")
        self.assertTrue(on_host[0] == on_host[1])
        for device_of_masters in "cuda", "cpu":
            self.assertTrue(on_ranks(2, train, "cuda", device_of_masters) == on_host, device_of_masters)

    @simulated_only
    def test_a_period_copies_the_model_once_each_way(self):
        def train(rank, way):
            model = network(64, 6).cuda()
            config = "every=30 codec=int4 fragments=6 late=3 timeout=120"
            if way == "Outer":
                together = gossamer.torch.Outer(model, config)
            else:
                together = gossamer.torch.Group(model, torch.optim.SGD(model.parameters(), 0), config + " patience=60")
            for step, _ in enumerate(range(100) if way == "Outer" else together.steps(100)):
                if step == 60:
                    counts = Counts()
                if step == 90:
                    size = sum(each.nbytes for each in model.parameters())
                    kinds = [f"{kind} bytes to {to}" for kind in ("pinned", "pageable") for to in ("host", "device")]
                    copies = [counts[each] / size for each in kinds]
                model[0].weight.data += 1e-3 * (rank + 1)
                if way == "Outer":
                    together.step()
            together.close()
            return copies

        for way in "Outer", "Group":
            copies = on_ranks(2, train, way)[0]
            show(f"copies of the model in a period of {way}: pinned to host and device, and pageable", copies)
            self.assertEqual(copies[:2], [1, 1])
            self.assertLess(sum(copies[2:]), 0.05)

    def test_need_next_to_no_device_memory(self):
        def train(rank, way):
            """The most bytes for a weight beyond those in use, at any moment outside the program's own step."""
            model = network(1024, 2).cuda()
            optimizer = torch.optim.Adam(model.parameters())
            most = 0

            @contextlib.contextmanager
            def watched():
                nonlocal most
                torch.cuda.reset_peak_memory_stats()
                before = torch.cuda.memory_allocated()
                yield
                most = max(most, torch.cuda.max_memory_allocated() - before)

            config = "every=2 fragments=2 late=1 codec=int4 timeout=120"
            with watched():
                if way == "Outer":
                    together = gossamer.torch.Outer(model, config, optimizer=optimizer)
                else:
                    together = gossamer.torch.Group(model, optimizer, config + " patience=60")
                    steps = together.steps(4)
                    next(steps)
            for _ in range(4):
                train_step(model, optimizer)
                model[0].weight.data += rank / 100
                with watched():
                    together.step() if way == "Outer" else next(steps, None)
            with watched():
                together.flush()
                together.state_dict()
            together.close()
            return most / sum(each.numel() for each in model.parameters())

        for way in "Outer", "Group":
            most = max(on_ranks(2, train, way))
            show(f"device bytes for a weight that {way} adds", f"{most:.2f}")
            self.assertLess(most, 0.5)

    @needs_gpus(2)
    def test_islands_use_only_the_gpu_of_the_parameters(self):
        def train(rank):
            os.environ["FAKE_CUDA_OWN"] = str(rank)
            torch.distributed.init_process_group("nccl")
            own = [torch.distributed.new_group([each]) for each in range(2)][rank]
            ddp = torch.nn.parallel.DistributedDataParallel(network(16, 1).to(gpu_of(rank)), process_group=own)
            with gossamer.torch.Outer(ddp, "every=1 timeout=120") as outer:
                move(ddp, rank, 0)
                outer.step()
            return weights_of(ddp).tolist(), contexts()

        (first, of_first), (second, of_second) = on_ranks(2, train)
        self.assertEqual((first, of_first, of_second), (second, [0], [1]))


class Groups(unittest.TestCase):
    def test_a_founder_gets_the_moments_on_its_own_device(self):
        def train(rank, devices):
            model = network(8, 1).to(devices[rank])
            optimizer = torch.optim.Adam(model.parameters())
            if rank == 0:
                train_step(model, optimizer)
            with gossamer.torch.Group(model, optimizer, "every=2 patience=60 timeout=120") as group:
                state = optimizer.state[model[0].weight]
                found = state["exp_avg"].device.type, state["step"].device.type, state["exp_avg"].tolist()
                for _ in group.steps(2):
                    train_step(model, optimizer)
            return found

        for devices in ("cpu", "cuda"), ("cuda", "cpu"):
            moments, steps, values = zip(*on_ranks(2, train, devices))
            self.assertEqual((moments, steps, values[0]), (devices, ("cpu", "cpu"), values[1]))

    def test_a_newcomer_gets_the_model_and_the_moments(self):
        def train(rank, arrival, fused):
            model = network(160, 1).to(gpu_of(rank))
            optimizer = torch.optim.AdamW(model.parameters(), fused=fused)
            with gossamer.torch.Group(model, optimizer, "codec=int8 patience=60 timeout=120") as group:
                was_idle = False
                for step in group.steps(10**9):
                    was_idle |= step.rank < 0 <= group.rank
                    optimizer.zero_grad()
                    (model[0].weight - step.batch % 3).square().sum().backward()
                    model[0].bias.sum().backward()
                    group.average()
                    optimizer.step()
                    if step.number >= 2 and arrival.is_last(step, rank == 1):
                        break
                moments = optimizer.state[model[0].weight]
                return was_idle, weights_of(model).tolist(), moments["exp_avg_sq"].tolist(), moments["step"].is_cuda

        for fused in False, True:
            arrival = Arrival(2)
            job = Job(1, train, arrival, fused)
            arrival.add_to(job)
            member, newcomer = job.results()
            self.assertTrue(member == newcomer)
            self.assertEqual((newcomer[0], newcomer[3]), (False, fused))

    def test_the_second_tutorial_learns_with_its_model_on_a_gpu(self):
        def train(rank, folder):
            make_model, make_data = slow_network.make_model, slow_network.make_data
            slow_network.make_model = lambda: make_model().cuda()
            slow_network.make_data = lambda *given, **named: [each.cuda() for each in make_data(*given, **named)]
            slow_network.SAMPLES = 4800
            os.environ["GOSSAMER_PATIENCE"] = "60"
            own = pathlib.Path(folder, str(rank))
            own.mkdir(exist_ok=True)
            with contextlib.redirect_stdout(io.StringIO()) as words:
                slow_network.train(own, 300 if (own / "checkpoint.pt").exists() else 150)
            return words.getvalue().splitlines()[0].split()

        with tempfile.TemporaryDirectory() as folder:
            on_ranks(2, train, folder)
            first, second = on_ranks(2, train, folder)
        self.assertEqual(first, second)
        self.assertEqual(first[:3], ["step", "300:", "2"])
        self.assertLess(float(first[-2]), 35)  # percent of the error of a model that answers 0
