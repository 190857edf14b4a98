"""Outer steps beside what programs do: layers that take turns, master weights, teachers, limits, checkpoints, and ranks
of unequal speed. test_scripts.py compares whole trainings with an oracle."""

import copy
import os
import re
import signal
import tempfile
import time
import types
from pathlib import Path

import torch

import gossamer
from gossamer._torch.moments import drop_unfit_moments
from gossamer._torch.vectors import sides_of
from gossamer._trainers.training import Training
from gossamer.torch import Group, Outer
from tests.forks import CONTEXT, Arrival, Fork, Job
from tests.ranks import HANG_SECONDS, run_processes
from tests.test_training import MEMBERS, Case, arrays_in, noise, sgd, square

PLAIN = "outer=none node=off"


def pair():
    return torch.nn.Sequential(square(), square())


def stacked(model):
    return torch.stack([each.detach().float() for each in model.parameters()])


def take_step(layer, optimizer, move):
    """Under SGD with the rate 0.1 the layer moves by `move`. It is frozen afterwards, and has no gradient."""
    layer.requires_grad_(True)
    (layer.weight * move * -10).sum().backward()
    optimizer.step()
    layer.zero_grad(set_to_none=True)
    layer.requires_grad_(False)


class Turns(Case):
    def test_a_layer_that_is_frozen_at_every_exchange_is_exchanged(self):
        def work(rank, config, begins_frozen, names_optimiser):
            model = pair()
            model[1].requires_grad_(not begins_frozen)
            optimizer = sgd(model[1])
            with Outer(model, f"every=4 {PLAIN} {config}", optimizer=optimizer if names_optimiser else None) as outer:
                for _ in range(24):
                    take_step(model[1], optimizer, 1 + 2 * rank)
                    outer.step()
            return stacked(model)[1]

        for flags in (False, False), (True, False), (True, True):
            self.expect_close(self.common(Job(2, work, "", *flags)), torch.tensor(48.0))
            for own in self.results(Job(2, work, "fragments=2 late=1", *flags)):
                self.expect_close(own, torch.tensor(48.0), allowed=5)  # the last steps are not exchanged yet

    def test_adapters_that_take_turns_lose_no_step(self):
        def work(rank, length, way):
            model = pair()
            optimizer = sgd(model)
            config = f"every=4 {PLAIN}"
            with Outer(model, config) if way == "Outer" else Group(model, optimizer, f"{config} {MEMBERS}") as together:
                for number in range(66) if way == "Outer" else (step.number for step in together.steps(66)):
                    model.requires_grad_(False)
                    take_step(model[number // length % 2], optimizer, 1 + 2 * rank)
                    if way == "Outer":
                        together.step()
                together.flush()
            return stacked(model)

        for way in "Outer", "Group":
            for length in 1, 3, 11:
                self.expect_close(self.common(Job(2, work, length, way)), torch.tensor(66.0), allowed=1e-4)

    def test_a_layer_that_only_one_rank_trains_is_exchanged_with_its_momentum(self):
        def work(rank, freezes):
            model = pair()
            optimizer = sgd(model)
            with Outer(model, "every=4 outer=nesterov") as outer:
                for _ in range(20):
                    if rank == 1:
                        take_step(model[1], optimizer, 1)
                    model[1].requires_grad_(not freezes)
                    outer.step()
            return stacked(model)

        self.assertTrue(torch.equal(self.common(Job(2, work, True)), self.common(Job(2, work, False))))

    def test_under_gossip_ranks_may_differ_in_what_rests(self):
        def work(rank):
            model = pair()
            with Outer(model, "every=4 mixing=average timeout=20") as outer:
                for step in range(20):
                    model[1].requires_grad_(step < 6).weight.data += step < 6 and rank == 0
                    outer.step()

        self.results(Job(2, work))

    def test_a_layer_that_stays_frozen_rests_and_costs_no_bytes(self):
        def work(rank):
            model = pair()
            sent, seen = [], []
            with Outer(model, "every=4 outer=nesterov node=off") as outer:
                for step in range(24):
                    model[1].requires_grad_(step < 6)
                    for each in model[: 1 + (step < 6)].parameters():
                        each.data += noise(2 * step + rank)
                    outer.step()
                    sent.append(outer.stats().bytes_sent)
                    seen.append(stacked(model)[1])
            return torch.equal(seen[7], seen[-1]), (sent[23] - sent[19]) / (sent[7] - sent[3])

        for rests, share in self.results(Job(2, work)):
            self.assertTrue(rests)
            self.assertLess(share, 0.6)


class MastersInGroups(torch.optim.SGD):
    def __init__(self, parameters, lr):
        self.halves = list(parameters)
        super().__init__([each.detach().float() for each in self.halves], lr=lr)

    def step(self):
        for half, master in zip(self.halves, self.param_groups[0]["params"]):
            master -= self.defaults["lr"] * half.grad.float()
            half.data.copy_(master)


class MastersInState(torch.optim.SGD):
    def step(self):
        for half in self.param_groups[0]["params"]:
            master = self.state[half].setdefault("master", half.detach().float())
            master -= self.defaults["lr"] * half.grad.float()
            half.data.copy_(master)


class FlatMaster(torch.optim.SGD):
    def __init__(self, parameters, lr):
        self.halves = list(parameters)
        super().__init__([torch.cat([each.detach().float().flatten() for each in self.halves])], lr=lr)

    def step(self):
        for half, master in zip(self.halves, self.param_groups[0]["params"][0].chunk(len(self.halves))):
            master -= self.defaults["lr"] * half.grad.float().flatten()
            half.data.copy_(master.view_as(half))


class Schedule(Case):
    def test_tells_without_a_tensor_which_mixes_are_due(self):
        def work(config):
            with gossamer.Comm(f"mixing=mean {config}", (0, 1, lambda blob: [blob])) as comm:
                values, due = torch.zeros(64, 64), []
                tensor = comm.tensor("weights", values)
                for _ in range(50):
                    due.append(tensor.mix_is_due())
                    tensor.mix(values)
                return [comm._steps_until_due(made) for made in range(40)], [due[n:].index(True) + 1 for n in range(40)]

        for more in "", "every_from=3", "fragments=2", "late=2", "every_from=4 fragments=3 late=1":
            self.assertEqual(*Fork(work, f"every=7 {more}").result(), more)


class Masters(Case):
    @staticmethod
    def work(rank, kind, way, steps=32):
        """Whole numbers, so that bfloat16 rounds nothing. The ranks move the layers in opposite directions."""
        model = pair().bfloat16()
        optimizer = kind(model.parameters(), lr=1)
        config = f"every=8 {PLAIN}"
        if way == "Group":
            together = Group(model, optimizer, f"{config} {MEMBERS}")
        else:
            together = Outer(model, config, optimizer=optimizer if way == "named" else None)
        for _ in together.steps(steps + 1) if way == "Group" else range(steps + 1):
            for layer, slope in zip(model, [[-3, 1], [3, -1]]):
                layer.weight.grad = torch.full_like(layer.weight, slope[rank])
            optimizer.step()
            last = stacked(model)[:, 0, 0].tolist()
            if way != "Group":
                together.step()
        together.close()
        return last

    def test_get_the_results_of_the_exchanges(self):
        for kind in MastersInGroups, MastersInState:
            for way in "named", "Group", "found":
                job = Job(2, self.work, kind, way)
                self.assertEqual(self.results(job), [[35, -35], [31, -31]], (kind, way))
                self.assertEqual([each.warnings for each in job.ranks], [[], []])

    def test_that_are_not_named_get_the_weights_of_rank_0_at_the_start(self):
        def work(rank):
            model = square(rank).bfloat16()
            optimizer = MastersInGroups(model.parameters(), lr=1)
            with Outer(model, f"every=8 {PLAIN}"):
                return optimizer.param_groups[0]["params"][0]

        self.assertFalse(self.common(Job(2, work)).any())

    def test_are_not_moments_that_are_0_like_their_weights(self):
        def work(rank):
            model = square().bfloat16()
            optimizer = sgd(model)
            moment = optimizer.state[model.weight]["state2"] = torch.zeros(64, 64)
            with Outer(model, f"every=1 {PLAIN}", optimizer=optimizer) as outer:
                model.weight.data -= rank
                outer.step()
            return moment

        self.assertFalse(self.common(Job(2, work)).any())

    def test_that_cannot_be_told_are_named(self):
        for way in "named", "Group":
            self.expect_error(Job(1, self.work, FlatMaster, way).results()[0], "FlatMaster", "master weights")
        for error in Job(2, self.work, FlatMaster, "found", 40).results():
            self.expect_error(error, "master weights", "float32")

    def test_are_only_suspected_beside_weights_of_float32(self):
        def work(rank):
            model = square()
            with Outer(model, f"every=1 {PLAIN}") as outer:
                for step in range(5):
                    model.weight.data[:] = rank + step / 100
                    outer.step()

        self.results(job := Job(2, work))
        self.assertEqual([["undoes" in text for text in each.warnings] for each in job.ranks], [[True]] * 2)


class SeveralOptimisers(Case):
    def test_are_all_healed(self):
        def work(rank, named):
            model = pair()
            optimizers = [torch.optim.Adam(each.parameters()) for each in model]
            with Outer(model, "every=2", optimizer=optimizers[:named]) as outer:
                for step in range(26):
                    for layer, optimizer in zip(model, optimizers):
                        layer.weight.grad = noise(2 * step + rank) * (float("nan") if step == rank == 1 else 1)
                        optimizer.step()
                    outer.step()
            return stacked(model)

        for named in 0, 1, 2:
            job = Job(2, work, named)
            self.assertTrue(bool(self.common(job).isfinite().all()))
            self.assertEqual([len(each.warnings) for each in job.ranks], [0, 1])

    def test_all_reach_a_newcomer_and_local_layers_do_not(self):
        def work(rank, arrival):
            model = torch.nn.Sequential(square(), square(), square(rank))
            optimizers = [torch.optim.Adam(model[0].parameters()), torch.optim.SGD(model[1:].parameters(), 1, 0.5)]
            with Group(model, optimizers, MEMBERS, local=["2"]) as group:
                for step in group.steps(10**9):
                    for layer in model[:2]:
                        layer.weight.grad = noise(step.batch)
                    group.average()
                    for optimizer in optimizers:
                        optimizer.step()
                    if arrival.is_last(step, rank == 2):
                        break
            return stacked(model)

        arrival = Arrival(3)
        job = Job(2, work, arrival)
        arrival.add_to(job)
        for rank, own in enumerate(results := self.results(job)):
            self.assertTrue(torch.equal(own[:2], results[0][:2]))
            self.assertEqual(set(own[2].flatten().tolist()), {rank})


class Local(Case):
    def test_parameters_and_buffers_stay_each_ranks_own(self):
        def work(rank, way, by_attribute):
            model = torch.nn.Sequential(square(rank), square(rank))
            model[1].register_buffer("mark", torch.tensor(rank))
            model._ddp_params_and_buffers_to_ignore = ["1.weight", "1.mark"] if by_attribute else []
            local = {"local": [] if by_attribute else ["1"]}
            config = f"every=2 {PLAIN} {MEMBERS * (way == 'Group')}"
            together = Outer(model, config, **local) if way == "Outer" else Group(model, sgd(model), config, **local)
            for _ in range(5) if way == "Outer" else together.steps(5):
                for each in model.parameters():
                    each.data += 2 * rank
                if way == "Outer":
                    together.step()
            together.flush()
            together.close()
            return [*stacked(model)[:, 0, 0].tolist(), int(model[1].mark)]

        for way in "Outer", "Group":
            for by_attribute in False, True:
                self.assertEqual(self.results(Job(2, work, way, by_attribute)), [[5, 0, 0], [5, 11, 1]])

    def test_a_wrong_name_is_refused(self):
        self.expect_error(Fork(lambda: Outer(pair(), local=["head"])).result(), "'head'", "'0.weight'")
        self.expect_error(Fork(lambda: Outer(pair(), local="1")).result(), "local=['1']")


class AfterFlush(Case):
    def test_teachers_and_kept_averages_are_the_mean(self):
        def work(rank, way):
            model = pair()
            student, teacher = model[0].weight.data, model[1].requires_grad_(False).weight.data
            average, optimizer = square().requires_grad_(False), sgd(model)
            config = f"every=4 {PLAIN}"
            if way == "Outer":
                together = Outer(model, config, optimizer=optimizer, keep=[average])
            else:
                together = Group(model, optimizer, f"{config} {MEMBERS}", keep=[average])
            for _ in range(10) if way == "Outer" else together.steps(10):
                model[0].weight.grad = torch.zeros(64, 64)
                optimizer.step()
                student += 2 * rank
                teacher.lerp_(student, 0.25)
                average.weight.data.lerp_(student, 0.5)
                if way == "Outer":
                    together.step()
            together.flush()
            together.close()
            return torch.stack([student, teacher, average.weight.data])

        wanted = [10, *(sum(rate * (1 - rate) ** (10 - step) * step for step in range(1, 11)) for rate in (0.25, 0.5))]
        for way in "Outer", "Group":
            self.expect_close(self.common(Job(2, work, way)), torch.tensor(wanted)[:, None, None])

    def test_masks_that_differ_only_in_their_order_are_the_mean_and_a_kept_model_keeps_its_local_layer(self):
        def work(rank):
            model = torch.nn.Sequential(square(), square().requires_grad_(False), square(rank))
            with Outer(model, f"every=4 {PLAIN}", local=["2"], keep=[model]) as outer:
                model[1].weight[0, rank] = 1
                outer.flush()
            return stacked(model)[1:, 0, :2].tolist()

        self.assertEqual(self.results(Job(2, work)), [[[0.5, 0.5], [0, 0]], [[0.5, 0.5], [1, 1]]])

    def test_clamped_weights_keep_their_limits_and_other_weights_are_free(self):
        def work(rank, steps, way):
            model = pair()
            config = "every=10 codec=int4 node=off outer=iso"
            together = Outer(model, config) if way == "Outer" else Group(model, sgd(model), f"{config} {MEMBERS}")
            for step, _ in enumerate(range(steps) if way == "Outer" else together.steps(steps)):
                for each in model.parameters():
                    each.data += noise(0) / 50 + noise(1 + 2 * step + rank) / 10
                model[0].weight.data.clamp_(0, 0.5)
                if way == "Outer":
                    together.step()
            together.flush()
            together.close()
            return stacked(model)

        for way in "Outer", "Group":
            for steps in 30, 35:
                clamped, free = self.common(Job(2, work, steps, way))
                self.assertEqual((float(clamped.min()), float(clamped.max())), (0, 0.5))
                self.assertEqual([int((free == end).sum()) for end in (free.min(), free.max())], [1, 1])


class Checkpoints(Case):
    @staticmethod
    def work(rank, config, saved, steps):
        """The sums of all ranks' moves are the same on any number of ranks, and the moves stay on the codec's grid."""
        model = pair()
        size = int(os.environ.get("WORLD_SIZE", 1))
        with Outer(model, f"every=4 node=off {config}") as outer:
            if saved:
                model.load_state_dict(saved[0])
                outer.load_state_dict(saved[1])
            while outer.steps < steps:
                model[0].weight.data += noise(outer.steps) * (1 + (rank - (size - 1) / 2) / 4)
                model[1].requires_grad_(outer.steps % 2 == 0).weight.data += 1
                outer.step()
                if outer.steps == 10 and not saved:
                    outer.flush()
                    checkpoint = copy.deepcopy((model.state_dict(), outer.state_dict()))
            outer.flush()
        return stacked(model), None if saved else checkpoint

    def test_of_rank_0_resume_on_any_number_of_ranks(self):
        for keys in "", "fragments=2 late=1":
            for codec, allowed in ("identity", 1e-5), ("int8", 0.03):
                config = f"outer=nesterov codec={codec} {keys}"
                (wanted, saved), *_ = self.results(Job(2, self.work, config, None, 20))
                for size in 1, 2, 3:
                    first, *others = (end for end, _ in self.results(Job(size, self.work, config, saved, 20)))
                    self.assertTrue(all(torch.equal(first, each) for each in others))
                    self.assertLess(float((first - wanted).norm() / wanted.norm()), allowed, (config, size))

    def test_fit_a_module_that_is_loaded_before_the_start_although_the_start_rounds(self):
        def work(rank, loads):
            def layer(seed):
                torch.manual_seed(seed)
                return torch.nn.Linear(400, 400)  # The mean of a small layer is exact.

            config = "every=2 node=off"
            with Outer(model := layer(0), config) as outer:
                model.weight.data += torch.randn(400, 400) * rank
                outer.flush()
                weights, state = copy.deepcopy(model.state_dict()), outer.state_dict()
            model = layer(1)
            if loads:
                model.load_state_dict(weights)
            with Outer(model, config) as outer:
                outer.load_state_dict(state)
                outer.step()

        self.results(Job(3, work, True))
        for error in Job(3, work, False).results():
            self.expect_error(error, "has other weights")

    def test_need_a_reset_to_go_on_from_other_weights(self):
        def work(rank, way, resets):
            def together():
                config = "every=2 outer=nesterov"
                return Group(model, sgd(model), f"{config} {MEMBERS}") if way == "Group" else Outer(model, config)

            def train(steps, stop, move):
                for _ in steps.steps(stop) if way == "Group" else range(steps.steps, stop):
                    model.weight.data += move
                    if way != "Group":
                        steps.step()

            model = square()
            with together() as first:
                train(first, 4, 1 + rank)
                state = copy.deepcopy(first.state_dict())
            model = square(-7)
            with together() as second:
                second.load_state_dict(state)
                if resets:
                    second.reset()
                train(second, 12, 0)
            return model.weight.detach()

        for way in "Outer", "Group":
            self.expect_error(Job(1, work, way, False).results()[0], "has other weights", "reset()")
            self.expect_close(self.common(Job(1, work, way, True)), square(-7).weight.detach(), 0)

    def test_always_have_the_same_keys(self):
        def work(rank):
            model = pair()
            with Outer(model) as outer:
                keys = [list(outer.state_dict())]
                model.load_state_dict({name: each + 1 for name, each in model.state_dict().items()})
                keys.append(list(outer.state_dict()))
                model[1] = square()
                return [*keys, list(outer.state_dict())]

        first, *others = self.results(Job(1, work))[0]
        self.assertEqual(others, [first, first])

    def test_of_earlier_versions_leave_local_parameters_alone(self):
        def work(rank, local, ignored):
            model = pair()
            with Outer(model, f"every=2 {PLAIN}") as outer:
                state = {name: each for name, each in outer.state_dict().items() if name.startswith("parameters")}
            model._ddp_params_and_buffers_to_ignore = ignored
            for _ in "the earlier state", "a state of the resumed run":
                with Outer(model, f"every=2 {PLAIN}", local=local) as outer:
                    outer.load_state_dict(state)
                    for _ in range(2):
                        for each in model.parameters():
                            each.data += 2 * rank
                        outer.step()
                    state = outer.state_dict()
            return stacked(model)[:, 0, 0].tolist()

        for names in ([], ["1.weight"]), (["1"], []):
            self.assertEqual(self.results(Job(2, work, *names)), [[4, 0], [4, 8]])

    def test_of_an_earlier_group_with_an_ignore_list_resume_midway_also_if_one_founder_has_loaded(self):
        def work(rank, config, saved_at):
            def train(model, group, stop):
                for step in group.steps(12):
                    for each in model.parameters():
                        each.data += 1
                    if step.number + 1 == stop:
                        return copy.deepcopy(model.state_dict()), group.state_dict()

            model = pair()
            with Group(model, sgd(model), config) as group:
                weights, state = train(model, group, saved_at)
            model = pair()
            model._ddp_params_and_buffers_to_ignore = ["1.weight"]
            with Group(model, sgd(model), config) as group:
                if rank == 1:
                    model.load_state_dict(weights)
                    group.load_state_dict({name: each for name, each in state.items() if not name.startswith("about")})
                train(model, group, None)
            return stacked(model)[:, 0, 0].tolist()

        for more, saved_at in ("", 5), ("", 8), ("fragments=2 late=1", 5):
            results = self.results(Job(2, work, f"every=4 {PLAIN} {MEMBERS} {more}", saved_at))
            self.assertEqual(results, [[12, 12 - saved_at], [12, 12]])  # A local layer is each founder's own.

    def test_between_an_unfreezing_and_the_next_exchange_pickle_no_empty_bytes(self):
        """Since PyTorch 2.6, `torch.load` refuses these."""

        def work():
            model = pair()
            model[0].requires_grad_(False)
            with Outer(model, f"every=4 {PLAIN}") as outer:
                model[0].requires_grad_(True)
                outer.step()
                state = outer.state_dict()
                earlier = {name: b"" if name.startswith("parameters") else each for name, each in state.items()}
                for each in state, earlier:
                    outer.load_state_dict(each)
                return all(map(len, state.values())), outer.steps

        self.assertEqual(Fork(work).result(), (True, 1))


class Votes(Case):
    """How the ranks of a trainer agree to stop."""

    def test_under_gossip_wait_for_no_far_rank(self):
        def work(rank):
            with Outer(square(), f"every=1 mixing=average topology=ring {PLAIN}") as outer:
                training = Training(outer, str, can_be_stopped=True)
                training.stop.is_asked = rank == 2
                was_in_time = rank != 2 or has_exchanged.wait(HANG_SECONDS / 4)
                training.step()
                if rank == 0:
                    has_exchanged.set()
                agreed = [training.stop.is_agreed]
                training.step()
                agreed.append(training.stop.is_agreed)
                training.finish()
            return was_in_time, agreed

        has_exchanged = CONTEXT.Event()
        self.assertEqual(self.results(Job(4, work)), [(True, [False, True])] * 4)


class Moments(Case):
    def test_of_any_series_of_gradients_stay(self):
        """Gradients that grow by β₂/β₁ in each step give the largest first moment for the second moment."""

        def work(betas, dtype, scale):
            weights = torch.nn.Parameter(torch.zeros(3, dtype=dtype))
            optimizer, dropped = torch.optim.Adam([weights], betas=betas), []
            for step in range(60):
                weights.grad = scale * torch.tensor([(betas[1] / betas[0]) ** (step - 60), step == 50, 0], dtype=dtype)
                optimizer.step()
                dropped.append(drop_unfit_moments(optimizer))
            return any(dropped)

        for betas in (0.9, 0.999), (0.9, 0.95), (0.5, 0.9999), (0.99, 0.9):
            for dtype, scale in (torch.float32, 1e3), (torch.float32, 1e-24), (torch.bfloat16, 1):
                self.assertFalse(Fork(work, betas, dtype, scale).result(), (betas, dtype, scale))


class Wrappers(Case):
    def test_the_optimiser_in_a_wrapper_without_groups_is_healed(self):
        def work():
            model = square()
            inner = torch.optim.SGD(model.parameters(), 0.1, momentum=0.9)
            wrapper = types.SimpleNamespace(step=inner.step, state=inner.state)
            with Outer(model, f"every=1 {PLAIN}", optimizer=wrapper) as outer:
                for gradient in float("nan"), -10:
                    model.weight.grad = torch.full_like(model.weight, gradient)
                    wrapper.step()
                    outer.step()
            return stacked(model)

        self.expect_close(Fork(work).result(), torch.tensor(1.0))


class Defaults(Case):
    def test_a_text_changes_only_the_keys_that_it_names(self):
        def work(rank, texts, environment):
            os.environ.update(environment)
            with Outer(square(), *texts) as outer:
                return " ".join(map(outer.comm.config_value, ("every", "codec", "mixing", "outer")))

        for texts, environment, wanted in (
            ([], {}, "30 int4 mean adaptive"),
            (["timeout=600"], {}, "30 int4 mean adaptive"),
            (["outer=nesterov"], {}, "30 int4 mean nesterov"),
            (["every=1"], {}, "1 int4 mean adaptive"),
            (["codec=int8"], {}, "30 int8 mean adaptive"),
            (["mixing=average"], {}, "1 identity average none"),
            (["timeout=600"], {"GOSSAMER_EVERY": "5"}, "5 int4 mean adaptive"),
        ):
            with self.subTest(texts=texts, environment=environment):
                self.assertEqual(self.results(Job(2, work, texts, environment))[0], wanted)

    def test_a_rank_that_blows_up_is_healed(self):
        def work(rank):
            torch.manual_seed(rank)
            model = square()
            optimizer = torch.optim.SGD(model.parameters(), 0.01, momentum=0.9)
            with Outer(model, "every=5 log=error", optimizer=optimizer) as outer:
                model.weight.data.fill_(1)
                outer.reset()
                for step in range(40):
                    factor = 1e8 if (rank, step) == (1, 13) else 1
                    model.weight.grad = factor * (model.weight.data - 1 + torch.randn_like(model.weight))
                    optimizer.step()
                    outer.step()
                outer.flush()
            return float((model.weight.data - 1).abs().max())

        self.assertLess(max(self.results(Job(3, work))), 1)


class Alone(Case):
    def test_a_process_without_a_launcher_is_a_single_rank(self):
        def work():
            model = square()
            with Outer(model, f"every=2 {PLAIN}") as outer, Group(model, sgd(model), "every=2") as group:
                return outer.comm.size, [step.size for step in group.steps(3)]

        self.assertEqual(Fork(work).result(), (1, [1, 1, 1]))
        self.expect_error(Fork(lambda: Outer(square()), WORLD_SIZE="2").result(), "WORLD_SIZE is set", "not RANK")

    def test_a_process_that_meets_other_ranks_later_is_refused(self):
        def work(rank, store, way, group):
            del os.environ["RANK"], os.environ["WORLD_SIZE"], os.environ["MASTER_ADDR"]
            model = square()
            with Outer(model, "every=2", group) if way == "Outer" else Group(model, sgd(model), "every=2", group) as it:
                torch.distributed.init_process_group("gloo", f"file://{store}", rank=rank, world_size=2)
                torch.distributed.barrier()
                return len([it.step() for _ in range(6)] if way == "Outer" else list(it.steps(6)))

        for way in "Outer", "Group":
            with tempfile.TemporaryDirectory() as folder:
                for result in Job(2, work, f"{folder}/unasked", way, None).results():
                    self.expect_error(result, "would train alone", "init_process_group")
                alone = 0, 1, lambda blob: [blob]
                self.assertEqual(self.results(Job(2, work, f"{folder}/asked", way, alone)), [6, 6])


class Example(Case):
    def test_the_gpt_runs_alone_and_resumes_from_the_file_of_rank_0_on_two_ranks(self):
        root = Path(__file__).resolve().parents[3]
        text = root / "docs/outer_steps.md"
        program = "import runpy; runpy.run_path(sys.argv.pop(1), run_name='__main__')"
        losses = []
        with tempfile.TemporaryDirectory() as folder:
            for size, steps, first in (1, 100, "del os.environ['RANK'], os.environ['WORLD_SIZE']"), (2, 200, "pass"):
                arguments = [root / "examples/recipes/train_gpt.py", text, "--steps", str(steps)]
                lines = f"import os, sys, torch; torch.set_num_threads(1); {first}; {program}"
                ended = run_processes(size, lines, [*arguments, "--checkpoint", f"{folder}/checkpoint"])
                self.assertEqual([(each.returncode, each.stderr) for each in ended], [(0, "")] * size)
                losses += re.findall(r"step (\d+): held-out loss (.*)", "".join(each.stdout for each in ended))
        self.assertEqual([step for step, _ in losses], ["100", "200"])
        self.assertLess(float(losses[1][1]), float(losses[0][1]))

    def test_a_kill_during_the_save_of_the_gpt_leaves_its_checkpoint(self):
        root = Path(__file__).resolve().parents[3]
        text = root / "docs/outer_steps.md"
        program = """
import os, resource, runpy, signal, sys
sys.stdout.reconfigure(line_buffering=True)
del os.environ["RANK"], os.environ["WORLD_SIZE"]
if sys.argv[-1] == "2":  # A large file ends the process.
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    resource.setrlimit(resource.RLIMIT_FSIZE, (200_000, 200_000))
runpy.run_path(sys.argv.pop(1), run_name="__main__")
"""
        with tempfile.TemporaryDirectory() as folder:
            script = [root / "examples/recipes/train_gpt.py", text, "--checkpoint", f"{folder}/saved"]
            for steps, code in ("1", 0), ("2", -signal.SIGXFSZ):
                (ended,) = run_processes(1, program, [*script, "--steps", steps])
                self.assertEqual(ended.returncode, code, ended.stderr)
            self.assertIn("step 2:", ended.stdout)
            self.assertEqual(torch.load(f"{folder}/saved")["steps"], 1)


class Stacks(Case):
    def test_experts_are_flattened_each_by_itself_and_convolutions_are_one_matrix(self):
        def work(rank, shape):
            weights = torch.nn.Parameter(torch.zeros(shape))
            with Outer(torch.nn.ParameterList([weights]), "every=1") as outer:
                weights.data += (noise(0)[:32, :32] * torch.logspace(0, -1, 32) @ noise(1)[:32, :32]).view(-1, 32)
                outer.step()
            return torch.linalg.svdvals(weights.detach().view(-1, 32, 32)[0])

        stack, single = (self.results(Job(1, work, shape))[0] for shape in [(3, 32, 32), (32, 32)])
        self.expect_close(stack, single, allowed=1e-3)
        self.assertEqual(sides_of(torch.empty(40, 40, 5)), [(40, 200)])

    def test_a_state_with_unsplit_stacks_brings_its_momentum(self):
        def work(rank, config, saved):
            weights = torch.nn.Parameter(saved[0].clone() if saved else torch.ones(4, 32, 32))
            with Outer(torch.nn.ParameterList([weights]), f"every=2 {config}") as outer:
                if saved:
                    outer.load_state_dict(saved[1])
                for step in range(0 if saved else 4):
                    weights.data += noise(2 * step + rank).view(4, 32, 32) / 8
                    outer.step()
                return weights.detach(), outer.state_dict()

        for keys in "", "fragments=2":
            weights, state = self.results(Job(2, work, f"outer=iso {keys}", None))[0]
            earlier = {name: each for name, each in state.items() if name.startswith("parameters")}
            wanted = arrays_in(state["parameters of float32"])
            for saved in earlier, state:
                got = arrays_in(self.results(Job(2, work, keys, (weights, saved)))[0][1]["parameters of float32"])
                for name in "model", "momentum":
                    self.assertTrue(wanted[name].any() and torch.equal(got[name], wanted[name]), (keys, name))


class UnequalSpeeds(Case):
    """Each step adds 1 to all weights, and rank 1 sleeps for longer than a period in each step. Whatever the clock
    does, the weights must end as the mean of the steps that the ranks have made."""

    CONFIG = f"every=12 period=0.002 {PLAIN}"

    @staticmethod
    def step(model, rank):
        time.sleep(0.003 * (rank == 1))
        for each in model.parameters():
            each.data += 1

    def expect_mean(self, results, steps):
        self.assertLess(len(results[1][1]), steps)
        for weights, _ in results:
            self.expect_close(weights, torch.tensor(sum(len(made) for _, made in results) / len(results)), 1e-4)

    def test_outer_counts_the_steps_that_a_rank_leaves_out(self):
        def work(rank, keys):
            model, made = torch.nn.Sequential(square(), square().double()), []
            with Outer(model, f"{self.CONFIG} {keys}") as outer:
                while outer.steps < 60:
                    made.append(outer.steps)
                    self.step(model, rank)
                    outer.step()
                outer.flush()
            return stacked(model), made

        for keys in "", "fragments=3 late=2":
            results = self.results(Job(2, work, keys))
            self.expect_mean(results, 60)
            self.assertTrue(all(set(made) >= {0, 12, 24, 36, 48} for _, made in results))

    def test_a_period_that_is_too_short_for_all_ranks_leaves_each_one_step(self):
        def work(rank, way):
            """A rank sleeps for a whole period in each step."""
            model, config = square(), f"every=4 period=0.1 {PLAIN}"
            together = Outer(model, config) if way == "Outer" else Group(model, sgd(model), f"{config} {MEMBERS}")
            with together:
                made = 0
                for _ in iter(lambda: together.steps, 24) if way == "Outer" else together.steps(24):
                    time.sleep(0.1)
                    model.weight.data += rank
                    made += 1
                    if way == "Outer":
                        together.step()
            return made

        for way in "Outer", "Group":
            self.assertEqual(self.results(job := Job(2, work, way)), [6, 6])
            self.assertEqual([each.warnings for each in job.ranks], [[], []])  # Only the library speaks of that.

    def test_all_ranks_reach_the_multiples_of_every_after_a_load(self):
        def work(rank, way):
            model, made, config = square(), [], f"{self.CONFIG} late=1"
            together = Outer(model, config) if way == "Outer" else Group(model, sgd(model), f"{config} {MEMBERS}")
            with together:
                numbers = iter(lambda: together.steps, 60) if way == "Outer" else (s.number for s in together.steps(60))
                for number in numbers:
                    made.append(number)
                    self.step(model, rank)
                    if number == 0:
                        model.load_state_dict({"weight": noise(0)})
                    if way == "Outer":
                        together.step()
                together.flush()
            return made

        for way in "Outer", "Group":
            self.assertTrue(all({36, 48} <= set(made) for made in self.results(Job(2, work, way))), way)

    def test_a_group_ends_at_any_step_and_repeats_no_batch(self):
        def work(rank, keys, stop):
            model, made = square(), []
            with Group(model, sgd(model), f"{self.CONFIG} {keys} {MEMBERS}") as group:
                for step in group.steps(stop):
                    made.append(step.batch)
                    self.step(model, rank)
            return stacked(model), made

        for keys, stop in ("", 48), ("", 55), ("fragments=3 late=2", 50):
            results = self.results(Job(3, work, keys, stop))
            self.expect_mean(results, stop)
            batches = [batch for _, made in results for batch in made]
            self.assertEqual(len(set(batches)), len(batches))

    def test_a_newcomer_joins_and_a_member_dies(self):
        def work(rank, arrival):
            model = square()
            with Group(model, sgd(model), f"{self.CONFIG} {MEMBERS}") as group:
                for step in group.steps(10**9):
                    self.step(model, rank)
                    if rank == 2 and step.number >= 24:
                        return None
                    if step.number % 12 == 0 and step.number > 24 and arrival.is_last(step, rank == 3):
                        group.flush()
                        return stacked(model), step.number, step.size

        arrival = Arrival(36)
        job = Job(3, work, arrival)
        arrival.add_to(job)
        first, *others = filter(None, self.results(job))
        self.assertEqual([(torch.equal(each[0], first[0]), *each[1:]) for each in others], [(True, first[1], 3)] * 2)
