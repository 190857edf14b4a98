"""Outer steps of large models: the host's memory, and checkpoints."""

import copy
import io
import math
import os
import pickle
import re
from pathlib import Path

import torch

import gossamer
from gossamer._torch import limits
from gossamer.torch import Group, Outer
from tests.forks import Job
from tests.test_training import MEMBERS, Case, as_bytes, noise, sgd, square


def resident_bytes(field):
    return 1024 * int(re.search(rf"{field}:\s*(\d+)", Path("/proc/self/status").read_text())[1])


def make(way, model, config):
    return Outer(model, config) if way == "Outer" else Group(model, sgd(model), f"{config} {MEMBERS}")


def steps_of(together, stop):
    if isinstance(together, Group):
        yield from (step.number for step in together.steps(stop))
        return
    for number in range(together.steps, stop):
        yield number
        together.step()


class Memory(Case):
    def test_a_weight_costs_what_the_manual_says(self):
        """Outer has a copy, the common model, its momentum and a residual. Group saves the copy and the residual."""

        def work(rank, way, millions):
            model = torch.nn.ParameterList(torch.ones(20, 50_000) for _ in range(millions))
            before = resident_bytes("VmRSS")
            with make(way, model, "every=1 codec=int4 threads=1") as together:
                for _ in steps_of(together, 2):
                    for each in model:
                        each.data += 1 + rank
                peak = resident_bytes("VmHWM")
                torch.save(together.state_dict(), os.devnull)
                return torch.tensor([peak - before, resident_bytes("VmHWM") - peak])

        for way, wanted in ("Outer", 16), ("Group", 24):
            small, large = (self.results(Job(2, work, way, millions))[0] for millions in (12, 36))
            training, saving = ((large - small) / 24e6).tolist()
            self.assertAlmostEqual(training, wanted, delta=1.9, msg=way)  # A further array would take 4.
            self.assertAlmostEqual(saving, 12, delta=1.9, msg=way)


class States(Case):
    def test_go_on_with_the_same_bits_from_any_kind_of_copy(self):
        def by_torch(state):
            file = io.BytesIO()
            torch.save(state, file)
            loaded = torch.load(io.BytesIO(file.getvalue()))
            assert b"gossamer" not in file.getvalue() and all(map(torch.is_tensor, loaded.values()))
            return loaded

        def work(rank, way, copied):
            model, state = square(), None
            for stop in (4, 8) if copied else (8,):
                with make(way, model, "every=2 codec=int4 min_compress=0") as together:
                    if state:
                        together.load_state_dict(copied(state))
                    for number in steps_of(together, stop):
                        model.weight.data += noise(2 * number + rank)
                    state = together.state_dict()
                    together.close()  # A flush would move the weights on from that state.
            return model.weight.detach()

        for way in "Outer", "Group":
            wanted = self.common(Job(2, work, way, None))
            for copied in by_torch, as_bytes, copy.deepcopy, dict, lambda state: pickle.loads(pickle.dumps(state)):
                self.expect_close(self.common(Job(2, work, way, copied)), wanted, allowed=0)


class InPlace(Case):
    def test_a_refused_exchange_leaves_each_rank_its_weights(self):
        def work(rank):
            model = square()
            with Outer(model, "every=1 codec=int4") as outer:
                own = noise(rank) * (1e32 if rank == 1 else 1)  # Orthogonalising would overflow.
                model.weight.data += own
                with self.assertRaises(gossamer.Error) as caught:
                    outer.step()
                return caught.exception.status, torch.equal(model.weight, own)

        self.assertEqual(self.results(Job(3, work)), [(gossamer.Status.NUMERIC, True)] * 3)


class Limits(Case):
    def test_three_equal_weights_are_found_wherever_they_are(self):
        for places in [0, 1, 2], [5, 3000, 9000], [1, 7000, 10_006], [10_004, 10_005, 10_006], [17, 8000]:
            values = torch.linspace(0, 1, 10_007)
            values[places] = 2
            limit = 2 if len(places) == 3 else math.inf
            self.assertEqual(
                limits._limits_of(torch.stack([values, -values])), [[-math.inf, limit], [-limit, math.inf]]
            )
