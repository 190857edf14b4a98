"""Members that come and go, with arrays and with PyTorch."""

from __future__ import annotations

import statistics
import sys
import time
import unittest
import uuid
import weakref
from collections import defaultdict
from pathlib import Path

import launch
import numpy

import gossamer
from tests.ranks import HANG_SECONDS, own_modules, run_threads

WORKER = (Path(__file__).parent / "members_worker.py").read_text()


class Rank(launch.WatchedProcess):
    def __init__(self, arguments: list[str], **environment: str) -> None:
        self.lines: list[list[str]] = []
        super().__init__([sys.executable, "-c", WORKER, *arguments], {**own_modules(), **environment}, HANG_SECONDS)

    def hear(self, line: str) -> None:
        self.lines.append(line.split())

    def wait_for(self, condition) -> None:
        deadline = time.monotonic() + HANG_SECONDS
        while not any(map(condition, self.lines)):
            assert time.monotonic() < deadline and self.reader.is_alive(), f"a rank has come to {self.lines[-1:]}"
            time.sleep(0.01)


class Groups(unittest.TestCase):
    def train(self, config: str, optimiser: str, every: int, *habits: str) -> None:
        """Two founders, of which rank 0 is killed; a third process has been waiting to join then."""
        arguments = [f"{config} job={uuid.uuid4().hex} meet=127.0.0.1 patience=5 timeout=120", optimiser, "403"]
        arguments += habits
        job = launch.Job(2)
        newcomer = Rank(arguments)
        self.addCleanup(newcomer.end)
        newcomer.wait_for(lambda line: line == ["ready"])
        first, second = (Rank(arguments, **job.variables(rank)) for rank in range(2))
        for founder in first, second:
            self.addCleanup(founder.end)
        newcomer.wait_for(lambda line: line[2:4] == ["2", "3"])
        first.popen.kill()
        for rank in second, newcomer:
            self.assertEqual(rank.wait(), 0)
        self.assertEqual(second.lines[-1], newcomer.lines[-1])
        self.assertEqual([int(line[0]) for line in second.lines[1:-1]], list(range(403)))
        self.assertEqual(second.lines[-2][2:4], ["0", "2"])
        steps = [line for rank in (first, second, newcomer) for line in rank.lines if len(line) == 6]
        batches = [line[1] for line in steps if line[2] != "-1"]
        self.assertEqual(len(set(batches)), len(batches))
        models = defaultdict(set)
        for line in steps:
            models[int(line[0])].add(line[4])
        self.assertEqual([step for step, each in models.items() if step % every == 0 and len(each) > 1], [])
        losses = [float(line[5]) for line in second.lines[1:-1]]
        self.assertLess(statistics.mean(losses[-20:]), 0.5 * statistics.mean(losses[:3]))

    def test_a_newcomer_has_the_model_the_moments_and_the_schedule(self) -> None:
        self.train("codec=powersgd:rank=4", "adam", 1)

    def test_outer_steps(self) -> None:
        self.train("every=5 codec=int4", "sgd", 5)

    def test_outer_steps_in_fragments_with_late_results(self) -> None:
        self.train("every=7 fragments=2 late=1 codec=int4", "sgd", 403)

    def test_the_members_flush_in_steps_that_the_newcomer_leaves_out(self) -> None:
        self.train("every=20 codec=int4", "sgd", 13, "flush")

    def test_the_members_load_weights_while_the_newcomer_follows(self) -> None:
        self.train("every=5 codec=int4", "sgd", 5, "load")

    def test_what_would_let_ranks_drift_apart_is_refused(self) -> None:
        import torch

        import gossamer.torch

        model = torch.nn.Linear(2, 2)
        config, alone = f"job={uuid.uuid4().hex}", (0, 1, lambda blob: [blob])
        foreign = torch.optim.SGD([*model.parameters(), torch.nn.Parameter(torch.ones(1))], lr=0.1)
        with self.assertRaisesRegex(gossamer.ArgumentError, "parameters that the module has not"):
            gossamer.torch.Group(model, foreign, config, alone)
        with self.assertRaisesRegex(gossamer.Error, "not mixing=average"):
            neighbours = f"job={uuid.uuid4().hex} every=2 mixing=average outer=none codec=identity"
            gossamer.torch.Group(model, torch.optim.SGD(model.parameters(), lr=0.1), neighbours, alone)
        model.bias.requires_grad_(False)
        with gossamer.torch.Group(model, torch.optim.SGD(model.parameters(), lr=0.1), config, alone) as group:
            with self.assertRaisesRegex(gossamer.ArgumentError, "'bias' was added or unfrozen"):
                for _ in group.steps(2):
                    group.average()
                    model.bias.requires_grad_(True)
            with self.assertRaisesRegex(gossamer.ArgumentError, "for the whole training"):
                next(group.steps(4))


class Arrays(unittest.TestCase):
    def test_a_mix_that_is_not_due_counts_between_steps_after_a_departure(self) -> None:
        config = f"on_failure=shrink mixing=mean every=4 job={uuid.uuid4().hex} meet=127.0.0.1 patience=60 log=error"

        def work(comm):
            model = numpy.zeros(8, numpy.float32)
            tensor = comm.tensor("model", model)
            comm.step_begin()
            comm.step_end()
            if comm.rank == 1:
                return None
            with self.assertRaises(gossamer.PeerError):
                comm.barrier()
            tensor.mix(model)
            return tensor.mix_steps()

        self.assertEqual(run_threads(2, work, config, "tcp"), [1, None])

    def test_a_sum_is_made_again_in_an_array_that_the_program_has_dropped(self) -> None:
        def body(comm: gossamer.Comm) -> object:
            tensor = comm.tensor("x", shape=[1 << 20])
            comm.keep("counter", numpy.zeros(3, numpy.int8))
            if comm.rank == 0:
                return None
            step = comm.step_begin()
            dropped = weakref.ref(tensor.allreduce(numpy.ones(1 << 20, numpy.float32)))
            self.assertIsNotNone(dropped())
            comm.step_end()
            self.assertIsNone(dropped())
            comm.step_begin()
            sums = tensor.allreduce(numpy.ones(1 << 20, numpy.float32))
            comm.step_end()
            return step.number, comm.rank, comm.size, set(sums)

        results = run_threads(3, body, f"on_failure=shrink job={uuid.uuid4().hex} patience=5", transport="tcp")
        self.assertEqual(results, [None, (0, 0, 2, {2}), (0, 1, 2, {2})])

    def test_an_average_is_made_again_with_the_weights_of_the_survivors(self) -> None:
        def body(comm: gossamer.Comm) -> object:
            first, second = comm.tensors({"x": numpy.zeros(9), "y": numpy.zeros(9)}).values()
            if comm.rank == 0:
                return None
            weight, x, y = 2 * comm.rank - 1, numpy.full(9, 4.0 * comm.rank), numpy.full(9, -4.0 * comm.rank)
            comm.step_begin()
            comm.average([first], [x], weight)
            request = comm.iaverage([second], [y], weight)
            request.wait()
            comm.step_end()
            return request.wait(), set(x), set(y)

        results = run_threads(3, body, f"on_failure=shrink job={uuid.uuid4().hex} patience=5", transport="tcp")
        self.assertEqual(results, [None, (4, {7}, {-7}), (4, {7}, {-7})])

    def test_steps_need_their_configuration(self) -> None:
        with self.assertRaisesRegex(gossamer.Error, "needs a communicator with on_failure=shrink"):
            run_threads(1, gossamer.Comm.step_begin)
