"""Ranks share Adam's second moments."""

import copy
import os
import signal
import uuid

import torch
from torch import nn

import gossamer
from gossamer._core.library import library
from gossamer.torch import Gossip, Group, Outer
from tests.forks import CONTEXT, Job
from tests.ranks import HANG_SECONDS
from tests.test_gossip import TCP, flat, point, pull_towards
from tests.test_training import Case

TARGETS = 0.0, 0.0, 0.0, 9.0  # Their mean is 2.25. Ranks that vote end near 0.


def moments_of(optimizer):
    return [state["exp_avg_sq"].clone() for state in optimizer.state.values()]


def drawn(rank, rows, columns, dtype=torch.float32):
    return (1 + rank) * (0.5 + torch.rand(rows, columns, generator=torch.Generator().manual_seed(rank), dtype=dtype))


class Arrays(Case):
    """`Tensor.mix_moments`, against the plain mean."""

    def shared(self, arrays, config=""):
        def work(rank):
            moments = arrays[rank].clone()
            with gossamer.Comm(f"{config} {TCP}") as comm:
                tensor = comm.tensor("model", moments)
                tensor.mix(torch.zeros_like(moments))
                tensor.mix_moments(moments)
            return moments

        return self.results(Job(len(arrays), work))

    def expect_near(self, found, wanted):
        """bfloat16 has eight bits."""
        torch.testing.assert_close(found, wanted, rtol=0.02, atol=0)

    def test_vectors_get_the_mean_and_matrices_its_sums(self):
        for dtype, config in (torch.float32, ""), (torch.float64, "on_failure=continue"), (torch.float32, "late=1"):
            for rows, columns in (0, 3), (1, 1), (1, 7), (13, 1), (31, 17):
                arrays = [drawn(rank, rows, columns, dtype) for rank in range(3)]
                mean = torch.stack(arrays).mean(0)
                for own, found in zip(arrays, self.shared(arrays, config)):
                    if config == "late=1":  # The first round is still under way.
                        self.assertTrue(torch.equal(found, own))
                    elif min(rows, columns) <= 1:
                        self.expect_near(found, mean)
                    else:
                        self.expect_near(found.sum(1), mean.sum(1))
                        self.expect_near(found.sum(0), mean.sum(0))
                        self.assertTrue((found >= own / 3.001).all())

    def test_a_long_thin_array_sends_little_and_gets_a_mean_that_is_a_multiple_of_its_own(self):
        for rows, columns in (1, 100_003), (50_021, 2):
            self.assertLess(library.goss_moments_count(rows, columns), rows * columns / 100)
            for found in self.shared([(1 + rank) * drawn(0, rows, columns) for rank in range(3)]):
                self.expect_near(found, 2 * drawn(0, rows, columns))

    def test_a_rank_takes_its_share_of_rows_that_it_has_never_trained(self):
        arrays = [torch.ones(9, 11) for _ in range(3)]
        arrays[0][:4], arrays[1][:] = 0, 0
        for found in self.shared(arrays):
            self.expect_near(found, torch.stack(arrays).mean(0))

    def test_a_rank_that_has_blown_up_spoils_no_other_rank(self):
        for value in 1e20, torch.inf, torch.nan:
            found = self.shared([torch.ones(5, 3), torch.ones(5, 3), torch.full((5, 3), value)])
            self.expect_near(found[0], torch.ones(5, 3))


class Parabolas(Case):
    def expect_minimum(self, results, way):
        for found in results:
            self.assertLess(float((found - 2.25).abs().max()), 0.35, way)

    def test_outer_steps_and_gossip_end_at_the_common_minimum(self):
        def work(rank, config, barrier):
            model = nn.ParameterList([torch.zeros(3), torch.zeros(2, 3)])
            optimizer = torch.optim.Adam(model.parameters(), 0.05, amsgrad="fragments" in config)
            if config.startswith("every"):
                together = Outer(model, f"{config} {TCP}")
            else:
                together = Gossip(model, optimizer, f"{config} {TCP}")
            with together:
                for step in range(600):
                    optimizer.param_groups[0]["lr"] = 0.05 * min(1, (600 - step) / 300)
                    for each in model:
                        each.grad = each.detach() - TARGETS[rank]
                    optimizer.step()
                    together.step()
                    if "pairwise" in config:
                        barrier.wait(HANG_SECONDS)
            return flat(model)

        in_background = "every=30 late=2", "every=30 fragments=3 late=10"
        for config in "every=30", "every=7", *in_background, "", "late=1", "mixing=pairwise":
            with self.subTest(config):
                self.expect_minimum(self.results(Job(4, work, config, CONTEXT.Barrier(4))), config)

    def test_so_do_members(self):
        def work(rank, job):
            model = point()
            optimizer = torch.optim.AdamW(model.parameters(), 0.05, weight_decay=0)
            with Group(model, optimizer, f"every=30 job={job} patience=60") as group:
                for _ in group.steps(600):
                    pull_towards(model, optimizer, TARGETS[rank])
            return flat(model)

        self.expect_minimum(self.results(Job(4, work, uuid.uuid4().hex)), "members")

    def test_so_do_the_survivors_of_gossip(self):
        def work(rank):
            model = point()
            optimizer = torch.optim.Adam(model.parameters(), 0.02)
            with Gossip(model, optimizer, f"on_failure=continue topology=complete {TCP}") as gossip:
                for step in range(600):
                    if rank == 4 and step == 3:
                        os.kill(os.getpid(), signal.SIGKILL)
                    pull_towards(model, optimizer, TARGETS[rank % 4])
                    gossip.step()
            return flat(model)

        self.expect_minimum([each.result() for each in Job(5, work).ranks[:4]], "survivors")


class Optimisers(Case):
    def test_a_layer_that_one_rank_trains_keeps_its_moments(self):
        def work(rank):
            model = nn.ParameterList([torch.zeros(4), torch.zeros(4)])
            optimizer = torch.optim.Adam(model.parameters(), 0.01) if rank < 2 else torch.optim.SGD(model, 0.01)
            with Outer(model, f"every=5 {TCP}", optimizer=optimizer) as outer:
                for _ in range(60):
                    model[0].grad, model[1].grad = torch.full([4], rank + 1.0), torch.ones(4) if rank == 0 else None
                    optimizer.step()
                    outer.step()
            return moments_of(optimizer) if rank == 0 else None

        both, alone = (each / (1 - 0.999**60) for each in self.results(Job(3, work))[0])
        torch.testing.assert_close(both, torch.full([4], 2.5), rtol=0.03, atol=0)
        torch.testing.assert_close(alone, torch.ones(4), rtol=0.01, atol=0)

    def after_gossip(self, states):
        """Takes and returns Adam's moments: for each rank a dictionary per weight."""

        def work(rank):
            model = nn.ParameterList([torch.zeros(each["exp_avg_sq"].shape) for each in states[rank]])
            optimizer = torch.optim.Adam(model.parameters())
            for each, state in zip(model, states[rank]):
                optimizer.state[each] = {"step": torch.tensor(1.0), **state}
            with Gossip(model, optimizer, f"topology=complete {TCP}") as gossip:
                gossip.step()
            return [{key: each.float() for key, each in state.items()} for state in states[rank]]

        return self.results(Job(len(states), work))

    def test_moments_of_16_bits_get_the_mean_or_its_sums(self):
        for dtype in torch.bfloat16, torch.float16:
            arrays = [[drawn(rank, *each) for each in ((0, 3), (1, 1), (1, 7), (311, 17))] for rank in range(3)]
            arrays[0][3][:4] = 0
            for rank, own in enumerate(arrays):
                own += [drawn(rank, 13, 29).T, (1 + rank) * drawn(0, 2, 50_021)]
            means = [torch.stack(each).mean(0) for each in zip(*arrays)]
            for states in self.after_gossip([[{"exp_avg_sq": each.to(dtype)} for each in own] for own in arrays]):
                for state, mean in zip(states, means):
                    for axis in 0, 1:
                        torch.testing.assert_close(state["exp_avg_sq"].sum(axis), mean.sum(axis), rtol=0.02, atol=0)

    def test_the_largest_moments_shrink_in_proportion_without_an_overflow_of_float16(self):
        def state(moment):
            return {"exp_avg_sq": torch.full([5], moment).half(), "max_exp_avg_sq": torch.full([5], 64.0).half()}

        (smaller,), (larger,) = self.after_gossip([[state(2.0**-13)], [state(3 * 2.0**-13)]])
        torch.testing.assert_close(smaller["max_exp_avg_sq"], torch.full([5], 64.0))
        torch.testing.assert_close(larger["max_exp_avg_sq"], torch.full([5], 64.0 * 2 / 3), rtol=0.02, atol=0)

    def test_a_resume_keeps_its_bits_while_sums_are_under_way(self):
        def work(rank, config):
            def train(states, steps):
                model = point()
                optimizer = torch.optim.Adam(model.parameters(), 0.05)
                with Outer(model, f"{config} log=warn {TCP}", optimizer=optimizer) as outer:
                    for part, state in zip((model, optimizer, outer), copy.deepcopy(states)):
                        part.load_state_dict(state)
                    for _ in range(steps):
                        pull_towards(model, optimizer, rank + 1.0)
                        outer.step()
                    return copy.deepcopy([each.state_dict() for each in (model, optimizer, outer)])

            whole = train((), 20)[0]["0"]
            return [torch.equal(train(train((), cut), 20 - cut)[0]["0"], whole) for cut in (3, 4, 5, 6, 9)]

        for config in "every=4", "every=4 late=1", "every=4 fragments=2 late=2", "mixing=average":
            self.assertEqual(self.results(Job(3, work, config)), [[True] * 5] * 3, config)

    def test_cost_few_bytes_on_a_transformer(self):
        def work(rank, kind):
            torch.manual_seed(rank)
            model = nn.TransformerEncoderLayer(128, 4, 512)
            optimizer = kind(model.parameters(), 1e-3)
            with Outer(model, f"every=30 {TCP}", optimizer=optimizer) as outer:
                before = outer.stats().bytes_sent
                for step in range(90):
                    for each in model.parameters() if step % 30 == 0 else ():
                        each.grad = torch.randn_like(each)
                    optimizer.step()
                    outer.step()
                return outer.stats().bytes_sent - before

        plain, shared = (self.results(Job(2, work, kind))[0] for kind in (torch.optim.SGD, torch.optim.Adam))
        self.assertTrue(plain < shared <= 1.15 * plain, (plain, shared))
